/*
 * Tests the worker set that the leader publishes: deltas, restarts, weights and
 * failovers.  The test speaks for all workers, and keeps one copy of the set.
 */
#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/set.h"
#include "cluster/worker_table.h"
#include "lib/sim.h"
#include "lib/sim_master.h"
#include "rpc/method.h"
#include "rpc/server.h"

#define N        40
#define CAPACITY (UINT64_C(1) << 40)
#define GRACE_MS 5000
#define WAIT_MS  3000 /* of a new leader, for workers that do not come */

static struct fixture {
	struct loop *loop;
	struct sim_net *net;
	struct sim_master master;
	struct rpc_identity me;
	struct rpc_client *rpc;
	struct rpc_server *server;
	struct rpc_pending pending, set_call;
	bool answered, has_set;

	struct fake_worker {
		bool runs;
		uint64_t capacity, restart_ms;
	} workers[N + 2]; /* by id */
	struct worker_table table;
	struct peer_env env;
	struct peer_set set;
	size_t entries;    /* in the last reply */
	unsigned set_asks; /* calls of the leader for our set */
} f;

static uint8_t key[32] = "the key of a simulated cluster";

static void on_answer(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, 0);
	f.answered = true;
}

static void call(const struct rpc_method *method, const void *request)
{
	f.pending = (struct rpc_pending){ .fd = -1 };
	f.answered = false;
	rpc_call(f.rpc, method, &f.pending, request, on_answer);
	for (int i = 0; i < 10000 && !f.answered; i++)
		sim_run(f.loop, 1);
	assert_true(f.answered);
}

static void beat(uint32_t id, bool leaving)
{
	call(RPC_MASTER_METHOD(heartbeat),
	     &(struct heartbeat_request){ .worker = id,
					  .epoch = f.table.epoch,
					  .capacity = f.workers[id].capacity,
					  .full = true,
					  .leaving = leaving });
}

/* Ids are assigned in order, so the first start must be in that order. */
static void join(uint32_t id)
{
	const struct worker_entry *own = worker_table_get(&f.table, id);
	const schema_str address = { "worker:1", 8 };
	const uint8_t uuid[16] = { (uint8_t)id };

	call(RPC_MASTER_METHOD(register_worker),
	     &(struct register_worker_request){
		     .uuid = { uuid, sizeof(uuid) },
		     .addresses = { &address, 1 },
		     .host = { "elsewhere", 9 },
		     .capacity = f.workers[id].capacity,
		     .restart_ms = f.workers[id].restart_ms,
		     .weight =
			     own && f.workers[id].runs ? own->info.capacity : 0,
	     });
	f.workers[id].runs = true;
	beat(id, false);
}

static void leave(uint32_t id)
{
	beat(id, true);
	f.workers[id].runs = false;
}

static void on_set(struct rpc_pending *, int code, const void *reply)
{
	const struct workers_reply *r = reply;

	assert_int_equal(code, 0);
	assert_true(peer_set_learn(&f.set, r, 0));
	worker_table_learn(&f.table, r);
	assert_int_equal(f.set.digest, r->digest);
	assert_int_equal(f.table.digest, r->digest);
	f.entries = r->workers.n;
	f.has_set = true;
}

/* Returns whether the leader answers without waiting for workers. */
static bool ask_for_set(void)
{
	const struct workers_request req = { f.table.epoch, true,
					     f.set.digest };

	f.has_set = false;
	f.set_call = (struct rpc_pending){ .fd = -1 };
	rpc_call(f.rpc, RPC_MASTER_METHOD(workers), &f.set_call, &req, on_set);
	sim_run(f.loop, 50);
	return f.has_set;
}

/* Returns the number of entries that were sent. */
static size_t refresh(void)
{
	assert_true(ask_for_set());
	return f.entries;
}

static void serve_known_set(void *, struct rpc_call *call, const void *)
{
	struct workers_reply set;
	struct worker_info *infos = worker_table_answer(
		&f.table, &(struct workers_request){ 0 }, &set);

	f.set_asks++;
	rpc_reply(call, &KNOWN_SET_AS(known_set_reply, &set));
	free(infos);
}

static void start_master(void)
{
	sim_master_start(&f.master);
	while (!f.master.ready)
		sim_run(f.loop, 10);
	f.rpc = rpc_client_new(f.loop, SIM_MASTER_TCP, &f.me);
}

/* The workers that run find the new leader, except `late`. */
static void fail_over(uint32_t late)
{
	rpc_client_close(f.rpc);
	sim_master_crash(&f.master);
	start_master();
	for (uint32_t id = 1; id <= N + 1; id++)
		if (f.workers[id].runs && id != late)
			join(id);
}

static int setup(void **)
{
	static const rpc_handler handlers[] = {
		[WORKER_CALL_known_set] = serve_known_set,
	};
	const struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
	};

	f = (struct fixture){ .loop = sim_new(), .net = sim_net_new(1) };
	sim_net_join(f.net, f.loop);
	f.me = (struct rpc_identity){ .role = RPC_WORKER, .key = key };
	f.server = rpc_server_new(f.loop, &service, &f.me);
	assert_int_equal(rpc_server_listen(f.server, "worker:1", NULL, NULL),
			 0);
	f.master.net = f.net;
	f.master.near = f.loop;
	f.master.key = key;
	sim_master_init(&f.master);
	start_master();
	f.env = (struct peer_env){ .loop = f.loop, .identity = &f.me };
	peer_set_init(&f.set, &f.env);
	worker_table_init(&f.table);
	for (uint32_t id = 1; id <= N + 1; id++)
		f.workers[id] =
			(struct fake_worker){ false, CAPACITY, GRACE_MS };
	for (uint32_t id = 1; id <= N; id++)
		join(id);
	assert_int_equal(refresh(), N);
	return 0;
}

static int teardown(void **)
{
	rpc_client_close(f.rpc);
	sim_master_stop(&f.master);
	rpc_server_close(f.server);
	sim_run(f.loop, 100);
	sim_master_close(&f.master);
	peer_set_close(&f.set);
	worker_table_close(&f.table);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

static void assert_sizes(unsigned live, unsigned homes)
{
	assert_int_equal(f.set.live.n, live);
	assert_int_equal(f.set.homes.n, homes);
}

static void only_changed_entries_are_sent(void **)
{
	assert_int_equal(refresh(), 0);
	join(N + 1);
	assert_int_equal(refresh(), 1);
	leave(3);
	leave(4);
	join(3);
	assert_int_equal(refresh(), 2);
	assert_sizes(N, N + 1);
}

static void a_restart_changes_no_home(void **)
{
	const uint64_t version = f.set.homes_version;

	leave(3);
	refresh();
	assert_sizes(N - 1, N);
	f.workers[3].capacity -=
		CAPACITY / 50; /* its disk has filled a little */
	join(3);
	refresh();
	assert_sizes(N, N);
	fail_over(0);
	assert_int_equal(refresh(), 0);
	assert_int_equal(f.set.homes_version, version);

	f.workers[3].capacity = CAPACITY / 2;
	beat(3, false);
	refresh();
	assert_int_equal(peer_set_get(&f.set, 3)->weight, CAPACITY / 2);
}

static void a_worker_that_stays_away_loses_its_blocks(void **)
{
	f.workers[5].restart_ms = 0;
	join(5);
	leave(5);
	leave(3);
	sim_run(f.loop, GRACE_MS - 500);
	refresh();
	assert_sizes(N - 2, N - 1);
	sim_run(f.loop, 1000);
	assert_int_equal(refresh(), 1);
	assert_sizes(N - 2, N - 2);
}

static void the_masters_pause_does_not_end_a_restart(void **)
{
	leave(3);
	sim_spend(f.master.loop, GRACE_MS);
	sim_run(f.loop, 2 * GRACE_MS - 500);
	refresh();
	assert_sizes(N - 1, N);
	sim_run(f.loop, 1000);
	refresh();
	assert_sizes(N - 1, N - 1);
}

static void a_slow_handover_counts_as_a_restart(void **)
{
	const struct named_number handover = {
		{ NUMBER_HANDOVER, strlen(NUMBER_HANDOVER) }, 1
	};

	call(RPC_MASTER_METHOD(heartbeat),
	     &(struct heartbeat_request){ .worker = 3,
					  .capacity = CAPACITY,
					  .numbers = { &handover, 1 } });
	assert_int_equal(refresh(), 0);
	sim_run(f.loop, 10000); /* all workers are silent */
	refresh();
	assert_sizes(0, 1);
}

static void remove_worker(uint32_t id)
{
	call(RPC_MASTER_METHOD(decommission),
	     &(struct decommission_request){
		     .origin = { 9, id }, .worker = id, .lost = true });
}

static void removing_a_worker_ends_its_restart(void **)
{
	leave(3);
	remove_worker(3);
	refresh();
	assert_sizes(N - 1, N - 1);
}

static void a_failover_continues_the_deltas(void **)
{
	leave(3);
	refresh();
	f.workers[4].capacity *= 2;
	fail_over(0);
	assert_int_equal(refresh(), 1);
	assert_int_equal(f.set_asks, 1);
	assert_sizes(N - 1, N);
	sim_run(f.loop, GRACE_MS + 500);
	refresh();
	assert_sizes(N - 1, N - 1);
}

static void an_inherited_entry_is_not_both_live_and_restarting(void **)
{
	for (size_t i = 0; i < f.table.n; i++)
		f.table.at[i]->info.restarting = true;
	fail_over(0);
	worker_table_close(&f.table);
	worker_table_init(&f.table);
	refresh();
	assert_false(peer_set_get(&f.set, N)->restarting);
}

static void workers_that_left_are_not_waited_for(void **)
{
	leave(3);
	leave(N);
	sim_run(f.loop, GRACE_MS + 500);
	refresh();
	for (int i = 0; i < 3; i++) {
		fail_over(0);
		assert_int_equal(refresh(), 0);
		assert_sizes(N - 2, N - 2);
		worker_table_close(
			&f.table); /* forgets the workers that have left */
		worker_table_init(&f.table);
		refresh();
	}
	assert_null(worker_table_get(&f.table, N));
}

static void a_removed_worker_is_not_waited_for(void **)
{
	leave(3);
	remove_worker(3);
	worker_table_close(&f.table); /* all workers restart too */
	worker_table_init(&f.table);
	fail_over(0);
	assert_int_equal(refresh(), N - 1);
}

static void live_workers_are_waited_for(void **)
{
	fail_over(7);
	assert_false(ask_for_set());
	join(7);
	sim_run(f.loop, 50);
	assert_true(f.has_set);
	assert_sizes(N, N);

	/* Also one that joined too late for the others to learn of it. */
	join(N + 1);
	fail_over(N + 1);
	assert_false(ask_for_set());
	join(N + 1);
	sim_run(f.loop, 50);
	assert_sizes(N + 1, N + 1);
}

static void a_worker_that_misses_the_failover_may_be_restarting(void **)
{
	fail_over(7);
	assert_false(ask_for_set());
	sim_run(f.loop, WAIT_MS);
	assert_int_equal(f.entries, 1);
	assert_sizes(N - 1, N);
}

static void the_wait_lasts_while_workers_arrive(void **)
{
	for (uint32_t id = 1; id <= N; id++)
		f.workers[id].runs = false;
	fail_over(0);
	assert_false(ask_for_set());
	for (uint32_t id = 1; id <= N; id++) {
		assert_false(f.has_set);
		join(id);
		sim_run(f.loop, 2 * WAIT_MS / N);
	}
	assert_true(f.has_set);
	assert_int_equal(f.entries, 0);
}

static void on_old_set(struct rpc_pending *, int code, const void *reply)
{
	const struct workers_reply *r = reply;

	assert_int_equal(code, 0);
	assert_false(r->delta);
	assert_false(r->workers.at[2].live);
	f.entries = r->workers.n;
}

static void an_older_release_gets_the_whole_set(void **)
{
	const struct workers_request req = { .epoch = f.table.epoch };

	leave(3);
	f.entries = 0;
	f.set_call = (struct rpc_pending){ .fd = -1 };
	rpc_call(f.rpc, RPC_MASTER_METHOD(workers), &f.set_call, &req,
		 on_old_set);
	sim_run(f.loop, 50);
	assert_int_equal(f.entries, N);
}

TEST_MAIN(TEST_WITH(only_changed_entries_are_sent),
	  TEST_WITH(a_restart_changes_no_home),
	  TEST_WITH(the_masters_pause_does_not_end_a_restart),
	  TEST_WITH(a_worker_that_stays_away_loses_its_blocks),
	  TEST_WITH(a_slow_handover_counts_as_a_restart),
	  TEST_WITH(removing_a_worker_ends_its_restart),
	  TEST_WITH(a_failover_continues_the_deltas),
	  TEST_WITH(an_inherited_entry_is_not_both_live_and_restarting),
	  TEST_WITH(workers_that_left_are_not_waited_for),
	  TEST_WITH(a_removed_worker_is_not_waited_for),
	  TEST_WITH(live_workers_are_waited_for),
	  TEST_WITH(a_worker_that_misses_the_failover_may_be_restarting),
	  TEST_WITH(the_wait_lasts_while_workers_arrive),
	  TEST_WITH(an_older_release_gets_the_whole_set))
