/* Tests the facts that a leader collects for the verdict on the cluster's
 * health, with three simulated masters.  The test plays the workers. */

#include "quorum_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "master/health/monitor.h"

enum { MANY = 1000, SETTLE_MS = 1000 };

static const struct rpc_identity as_worker = { .role = RPC_WORKER, .key = key };

static struct {
	bool done;
	int code;
	char health[2048]; /* the verdict and the faults */
	char reason[1024]; /* the text of the last one */
	size_t workers, live;
} answer;

static void on_done_call(struct rpc_pending *, int code, const void *)
{
	answer.done = true;
	answer.code = code;
}

static void on_report(struct rpc_pending *p, int code, const void *reply)
{
	const struct report_reply *r = reply;
	int len;

	on_done_call(p, code, reply);
	assert_int_equal(code, 0);
	len = sprintf(answer.health, "%.*s", (int)r->verdict.len,
		      r->verdict.ptr);
	for (size_t i = 0; i < r->reasons.n; i++) {
		const struct health_reason *reason = &r->reasons.at[i];

		len += sprintf(answer.health + len, " %.*s",
			       (int)reason->fault.len, reason->fault.ptr);
		sprintf(answer.reason, "%.*s", (int)reason->text.len,
			reason->text.ptr);
	}
	answer.workers = r->workers.n;
	answer.live = 0;
	for (size_t i = 0; i < r->workers.n; i++)
		answer.live += r->workers.at[i].live;
}

static int call_master(unsigned i, const struct rpc_method *method,
		       const void *request, rpc_done_fn done)
{
	struct rpc_client *rpc =
		rpc_client_new(f.loop, sim_address(i + 1), &as_worker);
	struct rpc_pending pending = { .fd = -1 };

	answer.done = false;
	rpc_call(rpc, method, &pending, request, done);
	for (unsigned ms = 0; !answer.done; ms++) {
		assert_true(ms < 10000);
		sim_run(f.loop, 1);
	}
	rpc_client_close(rpc);
	return answer.code;
}

static void register_worker(uint32_t number)
{
	const schema_str address = { "gpu:7001", 8 };
	const uint32_t uuid[4] = { number };
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { &address, 1 },
		.host = { "gpu", 3 },
		.capacity = 1 << 20,
	};

	assert_int_equal(call_master(wait_for_leader(),
				     RPC_MASTER_METHOD(register_worker), &req,
				     on_done_call),
			 0);
}

/* Returns the verdict and the faults.  Worker 1 is live. */
static const char *health(void)
{
	const struct report_request req = { .all = true };

	register_worker(1);
	call_master(wait_for_leader(), RPC_MASTER_METHOD(report), &req,
		    on_report);
	return answer.health;
}

static int remove_worker(uint32_t id)
{
	const struct decommission_request req = { .worker = id, .lost = true };

	return call_master(wait_for_leader(), RPC_MASTER_METHOD(decommission),
			   &req, on_done_call);
}

static void fail_over(void)
{
	const unsigned old = wait_for_leader();

	sim_master_crash(&f.q.at[old]);
	wait_for_leader();
	start(old);
}

static void a_follower_that_stores_no_entries_is_behind(void **)
{
	const unsigned follower = (wait_for_leader() + 1) % MASTERS;

	assert_string_equal(health(), "healthy");
	sim_disk_delay(f.q.at[follower].disk, 4 * HEALTH_LAG_MS);
	assert_int_equal(mount_at("/a"), 0);
	sim_run(f.loop, HEALTH_LAG_MS + SETTLE_MS);
	assert_string_equal(health(), "degraded master_behind");
	assert_non_null(strstr(answer.reason, sim_address(follower + 1)));
	sim_disk_delay(f.q.at[follower].disk, 0);
	sim_run(f.loop, 4 * HEALTH_LAG_MS);
	assert_string_equal(health(), "healthy");
}

static void busy_and_idle_followers_are_not_behind(void **)
{
	char path[16];

	for (unsigned i = 0; i < 40; i++) {
		sprintf(path, "/m%u", i);
		assert_int_equal(mount_at(path), 0);
		sim_run(f.loop, i % 10 ? 300 : 2 * HEALTH_LAG_MS);
		assert_string_equal(health(), "healthy");
	}
}

static void a_dead_master_is_unreachable_until_it_returns(void **)
{
	const unsigned old = wait_for_leader();

	sim_master_crash(&f.q.at[old]);
	sim_run(f.loop, 2 * HEALTH_LAG_MS);
	assert_string_equal(health(), "degraded master_unreachable");
	start(old);
	sim_run(f.loop, CATCH_UP_MS);
	assert_string_equal(health(), "healthy");
}

static void failing_checkpoints_count_until_one_succeeds(void **)
{
	const unsigned i = wait_for_leader();

	assert_string_equal(health(), "healthy");
	sim_disk_fail_checkpoints(f.q.at[i].disk, 1000);
	journal_checkpoint(master(i)->journal);
	assert_int_equal(mount_at("/a"), 0);
	sim_run(f.loop, SETTLE_MS);
	assert_string_equal(health(), "degraded checkpoints_failing");
	sim_disk_fail_checkpoints(f.q.at[i].disk, 0);
	sim_run(f.loop, 120000);
	journal_checkpoint(master(i)->journal);
	assert_int_equal(mount_at("/b"), 0);
	sim_run(f.loop, SETTLE_MS);
	assert_string_equal(health(), "healthy");
}

static void a_new_leader_has_no_verdict_until_the_workers_are_back(void **)
{
	register_worker(1);
	register_worker(2);
	fail_over();
	register_worker(1);
	sim_run(f.loop, SETTLE_MS);
	assert_true(
		health_monitor_is_waiting(master(wait_for_leader())->health));
	register_worker(2);
	assert_false(
		health_monitor_is_waiting(master(wait_for_leader())->health));
	assert_string_equal(health(), "healthy");
}

static void a_lost_worker_is_listed_until_it_is_removed(void **)
{
	const struct holds_request report = { .worker = 2,
					      .host = { "gpu 2", 5 },
					      .address = { "gpu2:7001", 9 } };
	struct namespace_totals before, after;

	register_worker(1);
	register_worker(2);
	assert_int_equal(remove_worker(2), -EBUSY);
	assert_int_equal(remove_worker(3), -ENOENT);
	for (unsigned i = 0; i < MASTERS; i++)
		call_master(i, RPC_MASTER_METHOD(holds), &report, on_done_call);
	fail_over();
	assert_string_equal(health(), "degraded worker_lost");
	assert_string_equal(answer.reason,
			    "worker 2 (gpu?2, gpu2:7001) is lost");
	assert_int_equal(answer.workers, 2);

	namespace_totals(master_namespace(master(leader())), &before);
	assert_int_equal(remove_worker(2), 0);
	namespace_totals(master_namespace(master(leader())), &after);
	assert_int_equal(after.format, before.format);
	assert_string_equal(health(), "healthy");
	fail_over();
	sim_run(f.loop, CATCH_UP_MS);
	assert_string_equal(health(), "healthy");
	assert_int_equal(answer.workers, 1);
}

static void a_removal_takes_effect_under_the_same_leader(void **)
{
	register_worker(1);
	register_worker(2);
	sim_run(f.loop, WORKERS_DEAD_MS + SETTLE_MS);
	assert_string_equal(health(), "degraded worker_lost");
	assert_int_equal(remove_worker(2), 0);
	assert_string_equal(health(), "healthy");
	assert_int_equal(answer.workers, 1);
	register_worker(2);
	assert_string_equal(health(), "healthy");
	assert_int_equal(answer.live, 2);
}

static void a_thousand_lost_workers_are_one_reason(void **)
{
	for (uint32_t i = 1; i <= MANY; i++)
		register_worker(i);
	fail_over();
	assert_string_equal(health(), "degraded worker_lost");
	assert_string_equal(answer.reason,
			    "workers 2, 3, 4, 5, 6 and 994 more are lost");
	assert_int_equal(answer.workers, MANY);
	assert_int_equal(answer.live, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_WITH(a_follower_that_stores_no_entries_is_behind),
		TEST_WITH(busy_and_idle_followers_are_not_behind),
		TEST_WITH(a_dead_master_is_unreachable_until_it_returns),
		TEST_WITH(failing_checkpoints_count_until_one_succeeds),
		TEST_WITH(
			a_new_leader_has_no_verdict_until_the_workers_are_back),
		TEST_WITH(a_lost_worker_is_listed_until_it_is_removed),
		TEST_WITH(a_removal_takes_effect_under_the_same_leader),
		TEST_WITH(a_thousand_lost_workers_are_one_reason),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
