/*
 * Counts the files that the leader visits for each event, and the copies that
 * it has in flight, with up to 21 fake workers.
 */
#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/state/state.h"

#define NODES      21
#define FEW        400  /* files in /data/a; /data/b has the rest */
#define MANY       4000 /* files that keep 20 workers busy */
#define FILE_BYTES (LOAD_REQUESTS_PER_FILE * LOAD_REQUEST_BYTES)
#define HELD_MAX   256
#define GRACE_MS   30000

/* A worker that sends incremental reports. */
struct node {
	char address[32];
	struct rpc_server *server;
	uint32_t id;
	bool runs;
	uint64_t life, number;
	uint64_t percent_used;
	struct map has;
	uint64_t unreported[MANY];
	size_t n_unreported;
	struct rpc_call *held[HELD_MAX];
	unsigned n_held;
};

static struct node *nodes;
static unsigned n_nodes;
static enum { LOADS_SUCCEED, LOADS_HANG, LOADS_FAIL } loads;
static uint64_t asked, copied; /* files, by all workers */

static void serve_load_files(void *role, struct rpc_call *call,
			     const void *request)
{
	const struct load_files_request *req = request;
	struct load_result results[LOAD_BATCH] = { 0 };
	struct node *n = role;

	asked += req->files.n;
	if (loads == LOADS_HANG) {
		assert_true(n->n_held < HELD_MAX);
		n->held[n->n_held++] = call;
		return;
	}
	for (size_t i = 0; loads == LOADS_SUCCEED && i < req->files.n; i++) {
		const uint64_t file = req->files.at[i].file.id;

		results[i].complete = true;
		if (map_put(&n->has, file, n))
			continue;
		n->unreported[n->n_unreported++] = file;
		copied++;
	}
	rpc_reply(call, &(struct load_files_reply){
				.results = { results, req->files.n } });
}

static void serve_heed(void *, struct rpc_call *call, const void *)
{
	rpc_reply(call, &(struct heed_reply){ 0 });
}

/* The nodes use the connection of the fixture's first worker. */
static void call_master(const struct rpc_method *method, const void *request,
			rpc_done_fn done)
{
	begin(&f.pending);
	rpc_call(f.workers[0].master, method, &f.pending, request, done);
	assert_int_equal(await(), 0);
}

static void node_report(struct node *n, struct heartbeat_request req)
{
	req.worker = n->id;
	req.capacity = UINT64_C(1) << 40;
	req.used = req.capacity / 100 * n->percent_used;
	req.life = n->life;
	req.full = !n->number;
	req.number = ++n->number;
	req.complete = (schema_u64_array){ n->unreported, n->n_unreported };
	n->n_unreported = 0;
	call_master(RPC_MASTER_METHOD(heartbeat), &req, on_any);
}

static void on_registered(struct rpc_pending *p, int code, const void *reply)
{
	if (!code)
		f.id = ((const struct register_worker_reply *)reply)->id;
	on_any(p, code, reply);
}

/* Its first report lists all that it has. */
static void node_start(struct node *n)
{
	const schema_str address = str(n->address);
	const uint8_t uuid[16] = { (uint8_t)(n - nodes + 1) };
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { &address, 1 },
		.host = str("elsewhere"),
		.capacity = UINT64_C(1) << 40,
		.life = ++n->life,
		.holds = true,
		.restart_ms = GRACE_MS,
	};
	const struct map_slot *slot;
	size_t at = 0;

	call_master(RPC_MASTER_METHOD(register_worker), &req, on_registered);
	n->id = (uint32_t)f.id;
	n->runs = true;
	n->number = n->n_unreported = 0;
	while ((slot = map_next(&n->has, &at)))
		n->unreported[n->n_unreported++] = slot->key;
}

static void node_stop(struct node *n)
{
	node_report(n, (struct heartbeat_request){ .leaving = true });
	n->runs = false;
}

/* Moved files stay, which rebalancing tolerates. */
static void serve_drop(void *, struct rpc_call *call, const void *)
{
	rpc_reply(call, &(struct drop_reply){ 0 });
}

static void node_add(void)
{
	static const rpc_handler handlers[] = {
		[WORKER_CALL_heed] = serve_heed,
		[WORKER_CALL_load_files] = serve_load_files,
		[WORKER_CALL_drop] = serve_drop,
	};
	struct node *n = &nodes[n_nodes];
	const struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
		.role = n,
	};
	struct err err;

	snprintf(n->address, sizeof(n->address), "node%u:1", n_nodes++);
	n->server = rpc_server_new(f.loop, &service, &f.workers[0].me);
	assert_int_equal(rpc_server_listen(n->server, n->address, NULL, &err),
			 0);
	node_start(n);
}

static void pass(unsigned seconds)
{
	for (unsigned s = 0; s < seconds; s += 2) {
		for (unsigned i = 0; i < n_nodes; i++)
			if (nodes[i].runs)
				node_report(&nodes[i],
					    (struct heartbeat_request){ 0 });
		sim_run(f.loop, 2 * SECOND_MS);
	}
}

static void cluster_load(unsigned workers, unsigned files)
{
	char name[32];

	nodes = mem_array(NODES, sizeof(*nodes));
	n_nodes = 0;
	loads = LOADS_SUCCEED;
	copied = 0;
	for (unsigned i = 0; i < files; i++) {
		snprintf(name, sizeof(name), "%c/%u", i < FEW ? 'a' : 'b', i);
		fake_ufs_put(f.bucket, name, FILE_BYTES);
	}
	while (n_nodes < workers)
		node_add();
	pass(2);
	submit("load", "/data/a", false);
	submit("load", "/data/b", false);
	for (int i = 0; i < 100 && copied < files; i++)
		pass(2);
	assert_int_equal(copied, files);
	pass(2);
	asked = copied = 0;
}

static int cluster_end(void **state)
{
	for (struct node *n = nodes; n < nodes + n_nodes; n++) {
		while (n->n_held)
			rpc_fail(n->held[--n->n_held], -ECANCELED, "stopping");
		rpc_server_close(n->server);
	}
	sim_run(f.loop, 10);
	for (struct node *n = nodes; n < nodes + n_nodes; n++)
		map_close(&n->has);
	free(nodes);
	return teardown(state);
}

static void require_replicas(const char *path, uint32_t min)
{
	const struct set_rule_request req = {
		.origin = { 9, ++f.sequence },
		.path = bytes(path),
		.given = GIVEN_MIN,
		.rules.min = min,
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(set_rule), &f.pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
}

static void decommission(const struct node *n)
{
	const struct decommission_request req = { .origin = { 9, ++f.sequence },
						  .worker = n->id };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(decommission), &f.pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
}

static const struct term *term(void)
{
	return f.master.master->term;
}

/* All visits to files since the last call. */
static uint64_t visits(void)
{
	static uint64_t last;
	const uint64_t now = term()->replicator.visited +
			     term()->replicator.queue.checked +
			     term()->policy_updater.visited;
	const uint64_t n = now - last;

	last = now;
	return n;
}

/* Requires two replicas, and waits until nothing is left to be checked. */
static void replicate(const char *path)
{
	require_replicas(path, 2);
	pass(130);
	assert_true(replicator_state(&term()->replicator).settled);
	asked = copied = 0;
	visits();
}

static void without_policies_no_event_visits_a_file(void **)
{
	cluster_load(4, 2 * FEW);
	node_add();
	pass(4);
	node_start(&nodes[0]);
	pass(4);
	nodes[1].runs = false;
	pass(130);
	assert_int_equal(term()->replicator.visited, 0);
	assert_int_equal(term()->replicator.queue.checked, 0);
	assert_int_equal(term()->policy_updater.visited, 0);
}

static void a_policy_visits_only_its_subtree(void **)
{
	cluster_load(4, MANY);
	visits();
	require_replicas("/data/a", 2);
	pass(130);
	assert_int_equal(copied, FEW);
	assert_in_range(visits(), FEW, 10 * FEW);
	/* Neither time nor an empty worker changes anything. */
	node_add();
	pass(300);
	assert_int_equal(visits(), 0);
}

static void a_loss_visits_only_that_workers_files(void **)
{
	cluster_load(20, 2 * FEW);
	replicate("/data");
	const size_t lost = nodes[0].has.used;

	nodes[0].runs = false;
	pass(14);
	assert_int_equal(copied, lost);
	assert_in_range(visits(), lost, 7 * lost);
}

static void a_loss_takes_unreported_replicas_too(void **)
{
	cluster_load(3, 2 * FEW);
	require_replicas("/data", 2);
	sim_run(f.loop, SECOND_MS);
	assert_true(nodes[0].n_unreported > 0);
	nodes[0].runs = false;
	pass(14);
	assert_int_equal(nodes[1].has.used + nodes[2].has.used, 4 * FEW);
}

static void a_rolling_restart_copies_nothing(void **)
{
	cluster_load(4, 2 * FEW);
	replicate("/data");
	for (unsigned i = 0; i < n_nodes; i++) {
		/* The previous worker's report arrives while this one is down.
		 */
		node_stop(&nodes[i]);
		pass(10);
		node_start(&nodes[i]);
		sim_run(f.loop, 4 * SECOND_MS);
		if (i + 1 < n_nodes)
			node_report(&nodes[i + 1],
				    (struct heartbeat_request){ 0 });
	}
	pass(70);
	assert_int_equal(asked, 0);

	node_stop(&nodes[0]); /* for good */
	pass(GRACE_MS / SECOND_MS + 4);
	assert_int_equal(copied, nodes[0].has.used);
}

static void an_evicted_replica_is_restored(void **)
{
	size_t at = 0;

	cluster_load(2, 2 * FEW);
	replicate("/data");
	const uint64_t file = map_next(&nodes[0].has, &at)->key;

	map_remove(&nodes[0].has, file);
	node_report(&nodes[0],
		    (struct heartbeat_request){ .removed = { &file, 1 } });
	pass(64);
	assert_int_equal(copied, 1);
	assert_in_range(visits(), 1, 10);
}

static void failures_are_retried_with_a_backoff(void **)
{
	cluster_load(2, 2 * FEW);
	loads = LOADS_FAIL;
	decommission(&nodes[0]);
	pass(2);
	const uint64_t walked = term()->replicator.visited;

	pass(130); /* retries after 5, 15, 35 and 75 s */
	assert_int_equal(asked, 5 * nodes[0].has.used);
	assert_int_equal(term()->replicator.visited, walked);
	assert_int_equal(replicator_state(&term()->replicator).failed,
			 nodes[0].has.used);
	loads = LOADS_SUCCEED;
	decommission(&nodes[0]); /* the command is run again */
	pass(2);
	assert_int_equal(copied, nodes[0].has.used);
}

static bool is_drained(void)
{
	return replicator_state(&term()->replicator).settled;
}

static void a_drain_needs_another_worker(void **)
{
	cluster_load(2, 2 * FEW);
	loads = LOADS_FAIL;
	decommission(&nodes[0]);
	pass(2);
	node_stop(&nodes[1]);
	pass(GRACE_MS / SECOND_MS + 10);
	assert_false(is_drained());
	assert_int_equal(replicator_state(&term()->replicator).failed,
			 nodes[0].has.used);
	loads = LOADS_SUCCEED;
	node_start(&nodes[1]);
	pass(4);
	assert_true(is_drained());
	assert_int_equal(nodes[1].has.used, 2 * FEW);
}

static void a_drain_does_not_rely_on_a_stopped_worker(void **)
{
	const struct map_slot *slot;
	size_t at = 0;

	cluster_load(3, 2 * FEW);
	decommission(&nodes[0]);
	pass(70);
	node_stop(&nodes[1]);
	pass(4);
	assert_true(is_drained());
	while ((slot = map_next(&nodes[0].has, &at)))
		assert_non_null(map_get(&nodes[2].has, slot->key));
}

static void a_repeated_drain_restores_evicted_files(void **)
{
	size_t at = 0;

	cluster_load(2, 2 * FEW);
	decommission(&nodes[0]);
	pass(70);
	const uint64_t file = map_next(&nodes[0].has, &at)->key;

	map_remove(&nodes[1].has, file);
	node_report(&nodes[1],
		    (struct heartbeat_request){ .removed = { &file, 1 } });
	decommission(&nodes[0]);
	pass(2);
	assert_non_null(map_get(&nodes[1].has, file));
}

/* The files in flight for a policy, or while half of the workers are drained.
 */
static uint64_t in_flight(void **state, unsigned workers, bool drain)
{
	cluster_end(state);
	setup(state);
	cluster_load(workers, workers * (MANY / 20) + FEW / workers);
	loads = LOADS_HANG;
	for (unsigned i = 0; drain && i < workers / 2; i++)
		decommission(&nodes[i]);
	if (!drain)
		require_replicas("/data", 2);
	pass(2);
	return asked;
}

static void copies_in_flight_grow_with_the_workers(void **state)
{
	nodes = NULL;
	n_nodes = 0;
	for (unsigned drain = 0; drain < 2; drain++) {
		const uint64_t few = in_flight(state, 2, drain);
		const uint64_t many = in_flight(state, 20, drain);

		print_message(
			"%s: %u files in flight with 2 workers, %u with 20\n",
			drain ? "drain" : "policy", (unsigned)few,
			(unsigned)many);
		assert_int_equal(few * LOAD_REQUESTS_PER_FILE,
				 drain ? DRAIN_WINDOW : 2 * LOAD_WINDOW);
		assert_true(many >= 8 * few);
	}
}

/* ---- automatic rebalancing ---- */

static void fill(unsigned workers, unsigned percent)
{
	for (unsigned i = 0; i < workers; i++)
		nodes[i].percent_used = percent;
	pass(2);
}

static bool is_rebalancing(void)
{
	return term()->replicator.queue.context.rebalancing;
}

/* Returns while the new worker is receiving its files. */
static void grow_full_cluster(void)
{
	cluster_load(2, 2 * FEW);
	fill(2, 80);
	node_add();
	pass(4);
	assert_true(copied > 0);
}

static void a_new_worker_relieves_half_full_ones(void **)
{
	cluster_load(2, 2 * FEW);
	fill(2, 40);
	node_add();
	pass(60);
	assert_int_equal(term()->replicator.visited, 0);
	fill(1, 60);
	pass(8);
	assert_in_range(copied * FILE_BYTES >> 20, 500, 1200); /* 100 MiB/s */
	pass(300);
	assert_in_range(nodes[2].has.used, FEW / 2, FEW);
	assert_false(is_rebalancing());
	visits();
	pass(300);
	assert_int_equal(visits(), 0);
}

static void one_more_among_many_visits_no_file(void **)
{
	cluster_load(20, 2 * FEW);
	fill(20, 90);
	node_add();
	pass(60);
	assert_int_equal(term()->replicator.visited, 0);
}

static void a_job_starts_no_rebalancing(void **)
{
	cluster_load(2, 2 * FEW);
	f.master.master->term->replicator.is_for_job = true;
	fill(2, 80);
	node_add();
	pass(60);
	assert_int_equal(term()->replicator.visited, 0);
}

static void stopped_rebalancing_stays_stopped(void **)
{
	grow_full_cluster();
	call_master(RPC_MASTER_METHOD(replication),
		    &(struct replication_request){ .rebalance = true }, on_any);
	pass(2);
	asked = 0;
	/* Not even restarts that take too long are a reason to go on. */
	for (unsigned i = 0; i < n_nodes; i++) {
		node_stop(&nodes[i]);
		pass(GRACE_MS / SECOND_MS + 4);
		node_start(&nodes[i]);
		pass(4);
	}
	assert_int_equal(asked, 0);
}

static void automatic_rebalancing_pauses_for_a_restart(void **)
{
	grow_full_cluster();
	node_stop(&nodes[0]);
	sim_run(f.loop, 100);
	asked = 0;
	pass(20);
	assert_int_equal(asked, 0);
	node_start(&nodes[0]);
	pass(4);
	assert_true(asked > 0);
}

static void a_drain_does_not_outwait_automatic_rebalancing(void **)
{
	grow_full_cluster();
	assert_true(is_rebalancing());
	assert_true(is_drained());
}

static void workers_that_have_left_start_nothing(void **)
{
	cluster_load(2, 2 * FEW);
	fill(2, 40);
	node_add();
	pass(4);
	nodes[2].runs = false;
	pass(60);
	fill(2, 80);
	pass(60);
	assert_int_equal(term()->replicator.visited, 0);
}

/* In a large cluster of spot nodes, the walk would never end. */
static void a_loss_does_not_repeat_the_automatic_walk(void **)
{
	grow_full_cluster();
	const uint64_t visited = term()->replicator.visited;

	nodes[0].runs = false;
	pass(14);
	assert_true(is_rebalancing());
	assert_int_equal(term()->replicator.visited, visited);
}

static void further_new_workers_are_filled_too(void **)
{
	grow_full_cluster();
	node_add();
	pass(300);
	assert_in_range(nodes[3].has.used, FEW * 2 / 5, FEW);
	assert_false(is_rebalancing());
}

/* `admin decommission` waits for complete counts, even with --unpersisted. */
static void the_automatic_walk_delays_no_count(void **)
{
	struct replicator *r;

	grow_full_cluster();
	r = &f.master.master->term->replicator;
	r->walks_all = true;
	assert_true(replicator_state(r).settled);
	r->walks_all = false;
}

#define SCALE_TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, cluster_end)

TEST_MAIN(SCALE_TEST(without_policies_no_event_visits_a_file),
	  SCALE_TEST(a_policy_visits_only_its_subtree),
	  SCALE_TEST(a_loss_visits_only_that_workers_files),
	  SCALE_TEST(a_loss_takes_unreported_replicas_too),
	  SCALE_TEST(a_rolling_restart_copies_nothing),
	  SCALE_TEST(an_evicted_replica_is_restored),
	  SCALE_TEST(failures_are_retried_with_a_backoff),
	  SCALE_TEST(a_drain_needs_another_worker),
	  SCALE_TEST(a_drain_does_not_rely_on_a_stopped_worker),
	  SCALE_TEST(a_repeated_drain_restores_evicted_files),
	  SCALE_TEST(copies_in_flight_grow_with_the_workers),
	  SCALE_TEST(a_new_worker_relieves_half_full_ones),
	  SCALE_TEST(one_more_among_many_visits_no_file),
	  SCALE_TEST(a_job_starts_no_rebalancing),
	  SCALE_TEST(workers_that_have_left_start_nothing),
	  SCALE_TEST(a_loss_does_not_repeat_the_automatic_walk),
	  SCALE_TEST(further_new_workers_are_filled_too),
	  SCALE_TEST(the_automatic_walk_delays_no_count),
	  SCALE_TEST(stopped_rebalancing_stays_stopped),
	  SCALE_TEST(automatic_rebalancing_pauses_for_a_restart),
	  SCALE_TEST(a_drain_does_not_outwait_automatic_rebalancing))
