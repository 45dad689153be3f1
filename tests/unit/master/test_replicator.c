/*
 * Tests which replicas the master creates and drops for policies,
 * decommissioning and rebalancing, with two fake workers.
 */
#include "jobs_fixture.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

/* Sends the worker's full block report. */
static void report(int n)
{
	struct fake_worker *w = &f.workers[n];
	uint64_t *ids = mem_array(w->has.used + 1, sizeof(*ids));
	struct heartbeat_request req = {
		.worker = w->id,
		.capacity = 1 << 30,
		.full = true,
		.complete = { ids, w->has.used },
	};
	const struct map_slot *slot;
	size_t at = 0, i = 0;

	while ((slot = map_next(&w->has, &at)))
		ids[i++] = slot->key;
	begin(&w->pending);
	rpc_call(w->master, RPC_MASTER_METHOD(heartbeat), &w->pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
	free(ids);
}

static void run_with_reports(unsigned seconds)
{
	while (seconds--) {
		report(0);
		report(1);
		sim_run(f.loop, SECOND_MS);
	}
}

static int decommission(uint32_t worker, bool back)
{
	const struct decommission_request req = {
		.origin = { 9, ++f.sequence },
		.worker = worker,
		.back = back,
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(decommission), &f.pending, &req,
		 on_any);
	return await();
}

static struct replication_reply state;

static void on_state(struct rpc_pending *p, int code, const void *reply)
{
	if (!code)
		state = *(const struct replication_reply *)reply;
	on_any(p, code, reply);
}

static void query_state(bool rebalance, uint64_t rate)
{
	const struct replication_request req = { rebalance, rate };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(replication), &f.pending, &req,
		 on_state);
	assert_int_equal(await(), 0);
}

static void load_all(void)
{
	worker_register(0);
	worker_register(1);
	wait_for(submit("load", "/data", false));
	run_with_reports(2);
	assert_int_equal(f.workers[0].has.used + f.workers[1].has.used, FILES);
}

static void files_only_on_a_decommissioned_worker_are_copied(void **)
{
	load_all();
	assert_int_equal(decommission(77, false), -ENOENT);
	assert_int_equal(decommission(f.workers[0].id, false), 0);
	run_with_reports(3);
	assert_int_equal(f.workers[1].has.used, FILES);
	query_state(false, 0);
	assert_true(state.settled);
	assert_int_equal(state.retire_files, 0);
	/* No worker would be left to take over its data. */
	assert_int_equal(decommission(f.workers[1].id, false), -EBUSY);
	assert_int_equal(decommission(f.workers[0].id, true), 0);
	assert_int_equal(decommission(f.workers[1].id, false), 0);
}

static void failed_copies_are_counted_and_retried(void **)
{
	load_all();
	f.workers[1].failing = 5;
	assert_int_equal(decommission(f.workers[0].id, false), 0);
	run_with_reports(2);
	query_state(false, 0);
	assert_false(state.settled);
	assert_int_equal(state.failed, 5);
	assert_int_equal(state.retire_files, 5);
	run_with_reports(10);
	query_state(false, 0);
	assert_true(state.settled);
	assert_int_equal(state.retire_files, 0);
}

static void rebalancing_keeps_its_rate(void **)
{
	size_t moved;

	worker_register(0);
	wait_for(submit("load", "/data", false));
	worker_register(1);
	run_with_reports(3);
	assert_int_equal(f.workers[1].has.used, 0);
	query_state(true, 100); /* ten files per second */
	run_with_reports(6);
	moved = f.workers[1].has.used;
	assert_in_range(moved, 30, 70);
	query_state(true, 0);
	run_with_reports(5);
	assert_in_range(f.workers[1].has.used, moved, moved + 2);
	query_state(true, 1 << 30);
	run_with_reports(5);
	assert_in_range(f.workers[1].has.used, FILES / 4, 3 * FILES / 4);
	query_state(false, 0);
	assert_true(state.settled);
	assert_int_equal(state.move_files, 0);
}

/* These workers keep moved files, as those of release 0.8.0 do.  Rebalancing
 * of many files would never end if it came back to them. */
static void duplicates_that_stay_are_left_alone(void **)
{
	worker_register(0);
	wait_for(submit("load", "/data", false));
	worker_register(1);
	run_with_reports(3);
	query_state(true, 10); /* one file per second */
	run_with_reports(FILES);
	query_state(false, 0);
	assert_true(state.settled);
	assert_in_range(f.workers[1].loads, 1, 2 * f.workers[1].has.used);
}

static void set_replication(uint32_t given, uint32_t copies)
{
	const struct set_rule_request req = {
		.origin = { 9, ++f.sequence },
		.path = bytes("/data"),
		.given = given,
		.rules = { .min = copies, .max = copies },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(set_rule), &f.pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
}

static void a_policy_creates_and_drops_replicas(void **)
{
	load_all();
	set_replication(GIVEN_MIN, 2);
	run_with_reports(3);
	assert_int_equal(f.workers[0].has.used, FILES);
	assert_int_equal(f.workers[1].has.used, FILES);

	/* One worker restarts with an empty cache, and gets all files again. */
	map_close(&f.workers[1].has);
	map_init(&f.workers[1].has);
	worker_register(1);
	run_with_reports(6);
	assert_int_equal(f.workers[1].has.used, FILES);

	set_replication(GIVEN_MIN, 0);
	run_with_reports(3);
	assert_int_equal(f.workers[1].has.used, FILES); /* nothing is evicted */
	set_replication(GIVEN_MAX, 1);
	run_with_reports(4);
	assert_int_equal(f.workers[0].has.used + f.workers[1].has.used, FILES);
	assert_in_range(f.workers[0].has.used, FILES / 4, 3 * FILES / 4);
}

static void report_removed(int n, uint64_t file)
{
	struct fake_worker *w = &f.workers[n];
	const struct heartbeat_request req = {
		.worker = w->id,
		.capacity = 1 << 30,
		.removed = { &file, 1 },
	};

	begin(&w->pending);
	rpc_call(w->master, RPC_MASTER_METHOD(heartbeat), &w->pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
}

static void a_new_policy_restores_a_replica_that_was_just_dropped(void **)
{
	const uint64_t file = stat_path("/data/0/0/f", false);

	for (int n = 0; n < 2; n++) {
		worker_register(n);
		map_put(&f.workers[n].has, file, &f);
	}
	run_with_reports(5);
	map_remove(&f.workers[1].has, file);
	set_replication(GIVEN_MIN, 2);
	sim_run(f.loop, 100);
	report_removed(1, file);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(f.workers[1].has.used, 1);

	/* A later eviction is not undone at once. */
	run_with_reports(10);
	map_remove(&f.workers[1].has, file);
	report_removed(1, file);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(f.workers[1].has.used, 0);
}

static void a_new_leader_continues_the_replication(void **)
{
	size_t before;

	load_all();
	f.workers[1].hold = true;
	before = f.workers[1].has.used;
	assert_int_equal(decommission(f.workers[0].id, false), 0);
	run_with_reports(1);
	assert_true(f.workers[1].n_held > 0);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	f.workers[1].hold = false;
	while (f.workers[1].n_held) /* these replies reach no master */
		rpc_fail_err(f.workers[1].held[--f.workers[1].n_held],
			     -ECANCELED, NULL);
	sim_run(f.loop, 3000);
	worker_register(0);
	worker_register(1);
	assert_int_equal(f.workers[1].has.used, before);
	run_with_reports(6);
	assert_int_equal(f.workers[1].has.used, FILES);
}

static void restart_master(void)
{
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 1000);
}

static void a_drain_is_not_over_before_all_have_reported(void **)
{
	load_all();
	f.workers[1].failing = FILES;
	assert_int_equal(decommission(f.workers[0].id, false), 0);
	restart_master();
	worker_register(1);
	worker_register(0);
	report(1);
	sim_run(f.loop, 500);
	query_state(false, 0);
	assert_false(state.settled);
	f.workers[1].failing = 0;
	run_with_reports(2);
	assert_int_equal(f.workers[1].has.used, FILES);
}

/* Another worker has some blocks, but may lack the rest. */
static void a_file_of_many_blocks_is_drained(void **)
{
	uint64_t file;

	fake_ufs_put(f.bucket, "large", UINT64_C(1) << 32);
	file = stat_path("/data/large", false);
	worker_register(0);
	worker_register(1);
	heartbeat(0, &file, 1);
	heartbeat(1, &file, 1);
	assert_int_equal(decommission(f.workers[0].id, false), 0);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(f.workers[1].loads, 1);
	query_state(false, 0);
	assert_true(state.settled);
}

static void a_copy_of_a_new_file_is_tried_again_soon(void **)
{
	worker_register(0);
	worker_register(1);
	set_replication(GIVEN_MIN, 2);
	run_with_reports(5);
	map_put(&f.workers[0].has, stat_path("/data/0/0/f", false), &f);
	f.workers[1].failing = 1;
	report(0);
	sim_run(f.loop, 7 * SECOND_MS);
	assert_int_equal(f.workers[1].has.used, 1);
}

static int early_code;

static void on_early(struct rpc_pending *, int code, const void *)
{
	early_code = code;
}

/* The call reaches a new leader when only the first worker is back. */
static int ask_early(const struct rpc_method *method, const void *req)
{
	static struct rpc_pending early;

	restart_master();
	worker_register(0);
	report(0);
	early = (struct rpc_pending){ .fd = -1 };
	early_code = 1;
	rpc_call(f.client, method, &early, req, on_early);
	sim_run(f.loop, 200);
	worker_register(1);
	run_with_reports(1);
	return early_code;
}

static void commands_wait_for_workers_that_come_back(void **)
{
	const struct set_rule_request pin = {
		.origin = { 10, 1 },
		.path = bytes("/data/large"),
		.given = GIVEN_PIN,
		.rules.pinned = true,
	};
	const struct submit_job_request load = {
		.origin = { 10, 2 },
		.kind = str("load"),
		.path = bytes("/data/0"),
		.load.copies = 2,
	};
	const struct decommission_request drain = { .origin = { 10, 3 },
						    .worker = 1 };

	fake_ufs_put(f.bucket, "large", UINT64_C(3) << 29);
	worker_register(0);
	worker_register(1);
	assert_int_equal(ask_early(RPC_MASTER_METHOD(set_rule), &pin), 0);
	assert_int_equal(ask_early(RPC_MASTER_METHOD(submit_job), &load), 0);
	assert_int_equal(ask_early(RPC_MASTER_METHOD(decommission), &drain), 0);
}

TEST_MAIN(TEST_WITH(files_only_on_a_decommissioned_worker_are_copied),
	  TEST_WITH(failed_copies_are_counted_and_retried),
	  TEST_WITH(rebalancing_keeps_its_rate),
	  TEST_WITH(duplicates_that_stay_are_left_alone),
	  TEST_WITH(a_policy_creates_and_drops_replicas),
	  TEST_WITH(a_new_policy_restores_a_replica_that_was_just_dropped),
	  TEST_WITH(a_new_leader_continues_the_replication),
	  TEST_WITH(a_drain_is_not_over_before_all_have_reported),
	  TEST_WITH(a_file_of_many_blocks_is_drained),
	  TEST_WITH(a_copy_of_a_new_file_is_tried_again_soon),
	  TEST_WITH(commands_wait_for_workers_that_come_back))
