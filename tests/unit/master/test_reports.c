/*
 * Tests that followers receive block reports, so that a new leader knows which
 * worker caches which file.
 */
#include "lib/test.h"

#include <errno.h>
#include <string.h>

#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/journal/journal.h"
#include "master/state/state.h"
#include "rpc/client.h"
#include "rpc/method.h"

#define MASTERS 3
#define URI     "fake://bucket"
#define LIFE    7

static const uint8_t key[32] = "the key of a simulated cluster";

static struct fixture {
	struct loop *loop, *worker_loop;
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum q;
	struct rpc_identity client_me, worker_me;
	struct rpc_client *client[MASTERS], *worker[MASTERS];
	struct rpc_server *server; /* the worker's */
	uint64_t dropped;
	uint8_t uuid; /* first byte of the worker's UUID */
	bool old;     /* an older release: reports only to the leader */

	struct rpc_pending pending;
	int calls, code;
	uint32_t id;    /* the worker's */
	uint64_t heard; /* from the reply to its registration */
	bool report;    /* the master has requested a full report */
	uint64_t file, holders;
} f;

static void on_any(struct rpc_pending *, int code, const void *)
{
	f.calls++;
	f.code = code;
}

static void call(struct rpc_client *to, const struct rpc_method *method,
		 const void *request, rpc_done_fn done)
{
	int i;

	f.pending = (struct rpc_pending){ .fd = -1 };
	f.calls = 0;
	rpc_call(to, method, &f.pending, request, done);
	for (i = 0; i < 60000 && !f.calls; i++)
		sim_run(f.loop, 1);
	assert_int_equal(f.calls, 1);
	assert_int_equal(f.code, 0);
}

/* ---- the worker ---- */

static void serve_drop(void *, struct rpc_call *call, const void *request)
{
	const struct drop_request *req = request;
	const struct drop_reply reply = { 0 };

	f.dropped = req->ids.at[0];
	rpc_reply(call, &reply);
}

static const rpc_handler handlers[] = { [WORKER_CALL_drop] = serve_drop };

static void on_register(struct rpc_pending *p, int code, const void *reply)
{
	const struct register_worker_reply *r = reply;

	if (!code) {
		f.id = r->id;
		f.heard = r->heard;
	}
	on_any(p, code, reply);
}

static void register_worker(unsigned master)
{
	const schema_str address = { "worker:1", 8 };
	const uint8_t uuid[16] = { f.uuid };
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { &address, 1 },
		.host = { "elsewhere", 9 },
		.capacity = 1 << 30,
		.life = LIFE,
		.holds = !f.old,
	};

	call(f.worker[master], RPC_MASTER_METHOD(register_worker), &req,
	     on_register);
}

static void on_holds(struct rpc_pending *p, int code, const void *reply)
{
	if (!code)
		f.report = ((const struct holds_reply *)reply)->report;
	on_any(p, code, reply);
}

/* Sends a block report with `file`, or an empty one if that is 0. */
static void send_holds(unsigned master, uint64_t number, bool full,
		       uint64_t file)
{
	const struct holds_request req = { .worker = f.id,
					   .life = LIFE,
					   .number = number,
					   .full = full,
					   .complete = { &file, file > 0 } };

	call(f.worker[master], RPC_MASTER_METHOD(holds), &req, on_holds);
}

/* The same for the leader, as part of a heartbeat. */
static void report(unsigned master, uint64_t number, bool full, uint64_t file)
{
	const struct heartbeat_request req = { .worker = f.id,
					       .capacity = 1 << 30,
					       .life = LIFE,
					       .number = number,
					       .full = full,
					       .complete = { &file,
							     file > 0 } };

	call(f.worker[master], RPC_MASTER_METHOD(heartbeat), &req, on_any);
}

/* ---- the client ---- */

static void on_stat(struct rpc_pending *p, int code, const void *reply)
{
	const struct stat_reply *r = reply;

	if (!code) {
		f.file = r->attr.id;
		f.holders = r->holders.n;
	}
	on_any(p, code, reply);
}

/* Returns the number of workers that cache the file, and sets f.file. */
static uint64_t holders(unsigned master, bool refresh)
{
	const struct stat_request req = { .path = { "/data/f", 7 },
					  .refresh = refresh };

	call(f.client[master], RPC_MASTER_METHOD(stat), &req, on_stat);
	return f.holders;
}

static void mount(unsigned master)
{
	const struct mount_request req = {
		.origin = { 9, 1 },
		.path = { "/data", 5 },
		.uri = { URI, strlen(URI) },
	};

	call(f.client[master], RPC_MASTER_METHOD(mount), &req, on_any);
}

/* ---- the fixture ---- */

static void server_open(void)
{
	const struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
	};

	f.server = rpc_server_new(f.worker_loop, &service, &f.worker_me);
	assert_int_equal(rpc_server_listen(f.server, "worker:1", NULL, NULL),
			 0);
}

static void worker_open(void)
{
	f.worker_loop = sim_new_beside(f.loop);
	sim_net_join(f.net, f.worker_loop);
	f.worker_me = (struct rpc_identity){ .role = RPC_WORKER, .key = key };
	server_open();
}

static int setup(void **)
{
	unsigned i;

	f = (struct fixture){ .uuid = 1 };
	f.loop = sim_new();
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	fake_ufs_put(f.bucket, "f", 10);
	sim_quorum_init(&f.q, MASTERS, f.loop, f.net, key);
	f.client_me = (struct rpc_identity){ .role = RPC_CLIENT, .key = key };
	worker_open();
	for (i = 0; i < MASTERS; i++) {
		f.client[i] = rpc_client_new(f.loop, sim_address(i + 1),
					     &f.client_me);
		f.worker[i] = rpc_client_new(f.worker_loop, sim_address(i + 1),
					     &f.worker_me);
	}
	mount(0);
	holders(0, false);
	register_worker(0);
	assert_int_equal(f.heard, 0);
	return 0;
}

static int teardown(void **)
{
	unsigned i;

	for (i = 0; i < MASTERS; i++) {
		rpc_client_close(f.client[i]);
		rpc_client_close(f.worker[i]);
	}
	rpc_server_close(f.server);
	sim_run(f.loop, 100);
	sim_quorum_close(&f.q);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.worker_loop);
	sim_free(f.worker_loop);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

static void on_transferred(struct journal_transfer *, int)
{
}

static void hand_over(unsigned from, unsigned to)
{
	static struct journal_transfer leader_transfer;
	unsigned ms;

	leader_transfer = (struct journal_transfer){ .id = to + 1,
						     .done = on_transferred };
	assert_int_equal(
		journal_transfer_leadership(f.q.at[from].master->journal,
					    &leader_transfer),
		0);
	for (ms = 0; ms < 1000 && !f.q.at[to].master->term; ms++)
		sim_run(f.loop, 1);
	assert_non_null(f.q.at[to].master->term);
	sim_run(f.loop, 100);
}

/* Crashes the first master, and returns the new leader. */
static unsigned next_leader(void)
{
	sim_master_crash(&f.q.at[0]);
	return sim_quorum_elect(&f.q);
}

static void the_next_leader_needs_only_an_incremental_report(void **)
{
	unsigned leader;

	send_holds(1, 1, true, f.file);
	send_holds(2, 1, true, f.file);
	assert_false(f.report);
	leader = next_leader();
	register_worker(leader);
	assert_int_equal(f.heard, 1);
	assert_int_equal(holders(leader, false), 1);
	send_holds(leader, 2, false, 0);
	assert_false(f.report);
}

static void a_missed_report_triggers_a_full_one(void **)
{
	send_holds(1, 1, false, f.file);
	assert_true(f.report);
	send_holds(1, 1, true, f.file);
	send_holds(1, 3, false, 0);
	assert_true(f.report);
	sim_master_crash(&f.q.at[1]);
	sim_quorum_start(&f.q, 1);
	sim_run(f.loop, 5000);
	send_holds(1, 2, false, 0);
	assert_true(f.report);
}

/* The file became stale under another leader, before the worker registered
 * again. */
static void the_next_leader_drops_stale_files(void **)
{
	const uint64_t old = f.file;
	unsigned leader;

	send_holds(1, 1, true, old);
	send_holds(2, 1, true, old);
	fake_ufs_put(f.bucket, "f", 20);
	holders(0, true);
	assert_int_not_equal(f.file, old);
	sim_run(f.loop, 100);
	leader = next_leader();
	assert_int_equal(f.dropped, 0);
	register_worker(leader);
	sim_run(f.loop, 1000);
	assert_int_equal(f.dropped, old);
	assert_int_equal(
		holders_files_held(&f.q.at[leader].master->reports.holders), 0);
}

static void a_worker_that_registers_late_drops_stale_files_too(void **)
{
	const uint64_t old = f.file;
	unsigned leader;

	send_holds(1, 1, true, old);
	send_holds(2, 1, true, old);
	fake_ufs_put(f.bucket, "f", 20);
	holders(0, true);
	sim_run(f.loop, 100);
	leader = next_leader();
	f.uuid = 2;
	register_worker(leader);
	report(leader, 1, true, 0);
	sim_run(f.loop, 1000);
	report(leader, 2, false, 0);
	assert_int_equal(f.dropped, 0);
	f.uuid = 1;
	register_worker(leader);
	sim_run(f.loop, 1000);
	report(leader, 2, false, 0);
	sim_run(f.loop, 100);
	assert_int_equal(f.dropped, old);
}

/* The worker was unreachable until another master became the leader. */
static void a_failed_drop_is_repeated_in_a_later_term(void **)
{
	const uint64_t old = f.file;

	report(0, 1, true, old);
	rpc_server_close(f.server);
	fake_ufs_put(f.bucket, "f", 20);
	holders(0, true);
	sim_run(f.loop, 100);
	hand_over(0, 1);
	hand_over(1, 0);
	server_open();
	assert_int_equal(f.dropped, 0);
	register_worker(0);
	assert_int_equal(f.heard, 1);
	sim_run(f.loop, 2000);
	assert_int_equal(f.dropped, old);
}

/* The worker has reported its changes only to the leader in between. */
static void an_old_worker_sends_a_returning_leader_a_full_report(void **)
{
	f.old = true;
	register_worker(0);
	report(0, 1, true, f.file);
	register_worker(0);
	assert_int_equal(f.heard, 1);
	hand_over(0, 1);
	register_worker(1);
	hand_over(1, 0);
	register_worker(0);
	assert_int_equal(f.heard, 0);
	assert_int_equal(holders(0, false), 0);
}

/* Another master leads by now, and has created files that this one does not
 * know. */
static void a_leader_without_a_lease_drops_nothing(void **)
{
	const uint64_t new = f.file + 1000;
	const struct holds_request req = {
		.worker = f.id,
		.life = LIFE,
		.number = 1,
		.full = true,
		.complete = { &new, 1 },
	};
	struct sim_master *at = f.q.at;
	unsigned i;

	for (i = 1; i < MASTERS; i++)
		sim_net_part(f.net, at[0].loop, at[i].loop, true);
	sim_run(f.loop, JOURNAL_ELECTION_MS * 95 / 100);
	assert_non_null(at[0].master->term);
	f.pending = (struct rpc_pending){ .fd = -1 };
	f.calls = 0;
	rpc_call(f.worker[0], RPC_MASTER_METHOD(holds), &f.pending, &req,
		 on_any);
	sim_run(f.loop, 3000);
	assert_int_equal(f.calls, 1);
	assert_int_equal(f.code, ERR_NOT_LEADER);
	assert_int_equal(f.dropped, 0);
	for (i = 1; i < MASTERS; i++)
		sim_net_part(f.net, at[0].loop, at[i].loop, false);
}

/* Reports bypass the journal, and can overtake it. */
static void a_file_may_be_reported_before_it_is_known(void **)
{
	struct loop *const *a = &f.q.at[0].loop, *const *b = &f.q.at[1].loop;
	struct inode_view v;
	unsigned leader;

	sim_net_part(f.net, *a, *b, true);
	fake_ufs_put(f.bucket, "f", 20);
	holders(0, true);
	send_holds(1, 1, true, f.file);
	send_holds(2, 1, true, f.file);
	assert_int_not_equal(
		namespace_get(master_namespace(f.q.at[1].master), f.file, &v),
		0);
	sim_net_part(f.net, *a, *b, false);
	sim_run(f.loop, 1000);
	leader = next_leader();
	register_worker(leader);
	sim_run(f.loop, 1000);
	assert_int_equal(f.dropped, 0);
	assert_int_equal(holders(leader, false), 1);
}

/* A client must not be able to send block reports. */
static void only_workers_report(void **)
{
	const struct holds_request req = {
		.worker = f.id, .life = LIFE, .number = 1, .full = true
	};
	int i;

	f.pending = (struct rpc_pending){ .fd = -1 };
	f.calls = 0;
	rpc_call(f.client[1], RPC_MASTER_METHOD(holds), &f.pending, &req,
		 on_any);
	for (i = 0; i < 1000 && !f.calls; i++)
		sim_run(f.loop, 1);
	assert_int_equal(f.code, -EACCES);
}

TEST_MAIN(TEST_WITH(the_next_leader_needs_only_an_incremental_report),
	  TEST_WITH(a_missed_report_triggers_a_full_one),
	  TEST_WITH(the_next_leader_drops_stale_files),
	  TEST_WITH(a_worker_that_registers_late_drops_stale_files_too),
	  TEST_WITH(a_failed_drop_is_repeated_in_a_later_term),
	  TEST_WITH(an_old_worker_sends_a_returning_leader_a_full_report),
	  TEST_WITH(a_leader_without_a_lease_drops_nothing),
	  TEST_WITH(a_file_may_be_reported_before_it_is_known),
	  TEST_WITH(only_workers_report))
