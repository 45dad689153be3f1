/*
 * Tests how calls are retried among three fake masters, of which one or none is
 * the leader.  By default the masters do not report their leader, like old
 * releases.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/cluster.h"
#include "lib/sim.h"
#include "lib/sim_net.h"
#include "rpc/server.h"
#include "runtime/report/metrics.h"

#define N_MASTERS 3

struct node {
	struct loop *loop;
	struct rpc_server *server; /* NULL while the master is down */
	bool leads, hangs;
	unsigned calls;
	struct rpc_call *held;
	struct rpc_call *waits; /* for a leader */
};

static struct fixture {
	struct sim_net *net;
	struct loop *loop;
	struct rpc_identity me, master;
	struct node masters[N_MASTERS];
	struct cluster cluster;
	struct cluster_call call;
	int held; /* references held on the owner of the cluster */
	int done, code;
	/* What the masters report about the quorum.  With a term of 0 they do
	 * not support the call. */
	struct quorum_reply quorum;
} f;

static const char *const addresses[] = { "unix:/m0", "unix:/m1", "unix:/m2",
					 NULL };

static void serve_getattr(void *role, struct rpc_call *call, const void *)
{
	const struct getattr_reply reply = { 0 };
	struct node *n = role;

	n->calls++;
	if (n->hangs)
		n->held = call;
	else if (n->leads)
		rpc_reply(call, &reply);
	else
		rpc_fail(call, ERR_NOT_LEADER, "ask another");
}

static void tell(struct node *n, struct rpc_call *call)
{
	f.quorum.self = (uint64_t)(n - f.masters) + 1;
	rpc_reply(call, &f.quorum);
}

static void serve_quorum(void *role, struct rpc_call *call, const void *request)
{
	const struct quorum_request *req = request;
	struct node *n = role;

	if (!f.quorum.term)
		rpc_fail(call, -ENOSYS, "what is that?");
	else if (!req->wait || (f.quorum.leader && f.quorum.term > req->term))
		tell(n, call);
	else {
		if (n->waits) /* its caller has cancelled it */
			rpc_fail(n->waits, -ECANCELED, "asked again");
		n->waits = call;
	}
}

/* Makes master `i` the leader, or none if `i` is N_MASTERS. */
static void elect(unsigned i)
{
	static const struct member_info members[N_MASTERS] = {
		{ .id = 1, .address = { "unix:/m0", 8 } },
		{ .id = 2, .address = { "unix:/m1", 8 } },
		{ .id = 3, .address = { "unix:/m2", 8 } },
	};
	struct node *n;

	if (!f.quorum.members.n) {
		f.quorum.members.at = members;
		f.quorum.members.n = N_MASTERS;
	}
	f.quorum.term++;
	f.quorum.leader = i < N_MASTERS ? i + 1 : 0;
	for (n = f.masters; n < f.masters + N_MASTERS; n++) {
		n->leads = n == &f.masters[i];
		if (n->waits)
			tell(n, n->waits);
		n->waits = NULL;
	}
}

static const rpc_handler handlers[] = {
	[MASTER_CALL_getattr] = serve_getattr,
	[MASTER_CALL_quorum] = serve_quorum,
};

static void master_start(unsigned i)
{
	struct node *n = &f.masters[i];
	const struct rpc_service service = {
		.name = "master",
		.methods = rpc_master_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
		.role = n,
	};

	f.master.node = i + 1;
	n->server = rpc_server_new(n->loop, &service, &f.master);
	assert_int_equal(rpc_server_listen(n->server, addresses[i], NULL, NULL),
			 0);
}

static void master_stop(unsigned i)
{
	struct node *n = &f.masters[i];

	if (n->server)
		rpc_server_close(n->server);
	n->server = NULL;
	if (n->held)
		rpc_fail(n->held, -EIO, "going");
	if (n->waits)
		rpc_fail(n->waits, -EIO, "going");
	n->held = n->waits = NULL;
}

static void hold(void *)
{
	f.held++;
}

static void release(void *)
{
	f.held--;
}

static void open_cluster_at(const char *const *masters, uint64_t wait_ms,
			    uint64_t answer_ms)
{
	const struct cluster_options o = {
		.loop = f.loop,
		.identity = &f.me,
		.masters = masters,
		.host = "here",
		.wait_ms = wait_ms,
		.answer_ms = answer_ms,
		.hold = hold,
		.release = release,
	};

	cluster_init(&f.cluster, &o);
}

static void open_cluster(uint64_t wait_ms, uint64_t answer_ms)
{
	open_cluster_at(addresses, wait_ms, answer_ms);
}

static void close_cluster(void)
{
	cluster_stop(&f.cluster);
	sim_run(f.loop, 100);
	assert_int_equal(f.held, 0);
	cluster_close(&f.cluster);
}

static int setup(void **)
{
	unsigned i;

	f = (struct fixture){ 0 };
	f.me.role = RPC_CLIENT;
	f.master.role = RPC_MASTER;
	f.loop = sim_new();
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	for (i = 0; i < N_MASTERS; i++) {
		f.masters[i].loop = sim_new_beside(f.loop);
		sim_net_join(f.net, f.masters[i].loop);
		master_start(i);
	}
	open_cluster(30000, 0);
	return 0;
}

static int teardown(void **)
{
	unsigned i;

	close_cluster();
	for (i = 0; i < N_MASTERS; i++)
		master_stop(i);
	sim_run(f.loop, 100);
	for (i = 0; i < N_MASTERS; i++) {
		sim_net_leave(f.net, f.masters[i].loop);
		sim_free(f.masters[i].loop);
	}
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

static void on_done(struct cluster_call *call, int code, const void *)
{
	assert_ptr_equal(call, &f.call);
	f.code = code;
	f.done++;
}

static void ask(bool once)
{
	const struct cluster_call_options how = { .target = CLUSTER_MASTER,
						  .once = once };
	const struct getattr_request req = { .id = 1 };

	f.done = 0;
	cluster_send(&f.cluster, &f.call, &how, RPC_MASTER_METHOD(getattr),
		     &req, on_done);
	assert_int_equal(f.done, 0);
}

static void connect_to_all(void)
{
	ask(false);
	sim_run(f.loop, 200);
	cluster_cancel(&f.call);
	sim_run(f.loop, 10);
	assert_int_equal(f.done, 1);
	f.masters[0].calls = f.masters[1].calls = f.masters[2].calls = 0;
}

static void a_follower_is_skipped_without_backoff(void **)
{
	connect_to_all();
	f.masters[(f.cluster.masters.current + 2) % N_MASTERS].leads = true;
	ask(false);
	sim_run(f.loop, 6); /* three round trips */
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
	ask(false); /* the leader is now known */
	sim_run(f.loop, 2);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.masters[0].calls + f.masters[1].calls +
				 f.masters[2].calls,
			 4);
}

static void without_a_leader_calls_back_off(void **)
{
	ask(false);
	sim_run(f.loop, 10000);
	assert_int_equal(f.done, 0);
	assert_in_range(f.masters[1].calls, 15, 30);
	f.masters[1].leads = true;
	sim_run(f.loop, 600);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
}

static void a_dead_master_is_skipped_without_backoff(void **)
{
	connect_to_all();
	f.masters[2].leads = true;
	f.cluster.masters.current = 1;
	master_stop(1);
	ask(false);
	sim_run(f.loop, 8);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
}

static void a_call_without_retries_finds_the_leader(void **)
{
	f.masters[2].leads = true;
	ask(true);
	sim_run(f.loop, 100);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
	f.masters[2].leads = false;
	ask(true);
	sim_run(f.loop, 100);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, ERR_NOT_LEADER);
	assert_true(f.call.heard);
}

/* The caller decides when to retry, and receives the reason for the failure. */
static void a_call_that_is_made_once_is_not_repeated(void **)
{
	f.masters[1].leads = true;
	master_stop(0);
	ask(true);
	sim_run(f.loop, 100);
	assert_int_equal(f.done, 1);
	assert_int_not_equal(f.code, 0);
	assert_false(f.call.heard);
	assert_int_equal(f.masters[1].calls, 0);
	ask(true);
	sim_run(f.loop, 100);
	assert_int_equal(f.code, 0);
}

static void an_attempt_timeout_also_limits_the_call(void **)
{
	unsigned i;

	close_cluster();
	open_cluster(5000, 5000);
	for (i = 0; i < N_MASTERS; i++)
		f.masters[i].hangs = true;
	ask(false);
	sim_run(f.loop, 4900);
	assert_int_equal(f.done, 0);
	sim_run(f.loop, 200);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, -ETIMEDOUT);
	assert_false(f.call.heard);
}

static struct timer at_the_limit;

static void cancel_it(struct timer *)
{
	cluster_cancel(&f.call);
}

/* The cancelled call's callback runs in a later loop iteration than its
 * timeout. */
static void a_call_cancelled_when_its_time_is_up_ends_once(void **)
{
	unsigned i;

	for (i = 0; i < N_MASTERS; i++)
		f.masters[i].hangs = true;
	loop_timer_start(f.loop, &at_the_limit, 30000, cancel_it);
	ask(false);
	sim_run(f.loop, 30100);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, -ECANCELED);
	assert_int_equal(f.held, 0);
}

static struct cluster_call second;
static char why[sizeof(second.err.msg)];

static void on_second(struct cluster_call *call, int code, const void *)
{
	f.code = code;
	snprintf(why, sizeof(why), "%s", call->err.msg);
}

static void ask_worker(struct cluster_call *call, cluster_done_fn done)
{
	const struct cluster_call_options how = { .target = CLUSTER_WORKER,
						  .worker = 1 };
	const struct explain_request req = { .id = 1 };

	cluster_send(&f.cluster, call, &how, RPC_WORKER_METHOD(explain), &req,
		     done);
}

static void ask_again(struct cluster_call *call, int, const void *)
{
	if (!f.done++)
		ask_worker(call, ask_again);
}

/* A waiter that retries at once must not overwrite the error for the others. */
static void all_waiters_get_the_error_of_a_failed_refresh(void **)
{
	ask_worker(&f.call, ask_again);
	ask_worker(&second, on_second);
	sim_run(f.loop, 100);
	assert_int_equal(f.done, 2);
	assert_int_not_equal(f.code, 0);
	assert_string_not_equal(why, "");
}

static void a_master_that_timed_out_is_not_tried_next(void **)
{
	close_cluster();
	open_cluster(5000, 5000);
	f.masters[1].leads = true;
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	ask(false);
	sim_run(f.loop, 5100);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, -ETIMEDOUT);
	ask(false);
	sim_run(f.loop, 100);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
}

static void a_silent_master_is_left_when_another_leads(void **)
{
	elect(0);
	ask(false);
	sim_run(f.loop, 20);
	assert_int_equal(f.done, 1);
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	elect(2);
	ask(false);
	sim_run(f.loop, 250);
	assert_int_equal(f.done, 0);
	sim_run(f.loop, 350);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
}

static void a_silent_master_is_waited_for_while_it_leads(void **)
{
	elect(0);
	ask(false);
	sim_run(f.loop, 20);
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	ask(false);
	sim_run(f.loop, 10000);
	assert_int_equal(f.done, 0);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
	sim_run(f.loop, 20);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
	assert_int_equal(f.masters[0].calls, 2);
}

static unsigned count_pings(void)
{
	char *text = metrics_text();
	const char *at = strstr(text, "served_total{call=\"ping\"} ");
	const unsigned n =
		at ? (unsigned)strtoul(strchr(at, ' '), NULL, 10) : 0;

	free(text);
	return n;
}

/* The followers hold the queries of the search beyond its end. */
static void a_finished_search_causes_no_pings(void **)
{
	unsigned pings;

	elect(0);
	ask(false);
	sim_run(f.loop, 20);
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	ask(false);
	sim_run(f.loop, 1000);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
	sim_run(f.loop, 2000);
	assert_int_equal(f.done, 1);
	assert_non_null(f.masters[1].waits);
	pings = count_pings();
	sim_run(f.loop, 2500);
	assert_int_equal(count_pings(), pings);
}

static unsigned count_connected_masters(void)
{
	const struct masters *m = &f.cluster.masters;
	unsigned n = 0;

	for (unsigned i = 0; i < m->n; i++)
		n += m->at[i]->rpc && rpc_client_is_ready(m->at[i]->rpc);
	return n;
}

static void only_mountpoints_connect_to_followers(void **)
{
	const unsigned pings = count_pings();

	elect(0);
	ask(false);
	sim_run(f.loop, 61000);
	assert_int_equal(count_connected_masters(), 1);

	close_cluster();
	f.me.role = RPC_FUSE;
	open_cluster(30000, 0);
	ask(false);
	sim_run(f.loop, 61000);
	assert_int_equal(count_connected_masters(), N_MASTERS);

	master_stop(1);
	sim_run(f.loop, 61000);
	assert_int_equal(count_connected_masters(), N_MASTERS - 1);
	master_start(1);
	sim_run(f.loop, 61000);
	assert_int_equal(count_connected_masters(), N_MASTERS);
	assert_int_equal(count_pings(), pings);
}

/* Workers send block reports only to masters whose ids they know. */
static void a_replaced_leader_stays_a_known_member(void **)
{
	elect(0);
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	elect(2);
	ask(false);
	sim_run(f.loop, 1000);
	assert_int_equal(f.done, 1);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
	assert_non_null(masters_member(&f.cluster.masters, 1));
}

static void a_master_that_was_down_is_soon_known_again(void **)
{
	elect(0);
	ask(false);
	sim_run(f.loop, 20);
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	master_stop(1);
	ask(false);
	sim_run(f.loop, 1000);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
	sim_run(f.loop, 1000);
	assert_int_equal(f.done, 1);
	master_start(1);
	sim_run(f.loop, 10000);
	assert_non_null(masters_member(&f.cluster.masters, 2));
}

/* The others have not noticed yet. */
/* As when its name still resolves to the address of a deleted pod. */
static void a_leader_is_followed_to_its_other_address(void **)
{
	const struct member_info members[] = {
		{ .id = 2, .address = { "unix:/m1", 8 } },
		{ .id = 3, .address = { "unix:/m0", 8 } },
	};

	f.quorum.members.at = members;
	f.quorum.members.n = ARRAY_SIZE(members);
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	sim_net_part(f.net, f.loop, f.masters[2].loop, true);
	elect(2);
	ask(false);
	sim_run(f.loop, 1000);
	assert_int_equal(f.done, 0);
	sim_net_part(f.net, f.loop, f.masters[2].loop, false);
	sim_run(f.loop, 2000);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
}

static void a_master_silent_from_the_start_is_left_too(void **)
{
	sim_net_part(f.net, f.loop, f.masters[0].loop, true);
	elect(0);
	ask(false);
	sim_run(f.loop, 1000);
	assert_int_equal(f.done, 0);
	elect(1);
	sim_run(f.loop, 20);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
	sim_net_part(f.net, f.loop, f.masters[0].loop, false);
}

/* The cluster was recreated at the same address, so cached ids are invalid. */
static void a_master_of_another_cluster_is_no_reason_to_wait(void **)
{
	static uint8_t joined[16];
	unsigned i;

	close_cluster();
	memset(joined, 0, sizeof(joined));
	f.me.joined = joined;
	open_cluster(30000, 0);
	for (i = 0; i < N_MASTERS; i++)
		rpc_server_joined(f.masters[i].server,
				  (const uint8_t[16]){ 1 });
	elect(0);
	ask(false);
	sim_run(f.loop, 100);
	assert_int_equal(f.code, 0);
	for (i = 0; i < N_MASTERS; i++) {
		master_stop(i);
		master_start(i);
		rpc_server_joined(f.masters[i].server,
				  (const uint8_t[16]){ 2 });
	}
	ask(false);
	sim_run(f.loop, 1500);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, -ESTALE);
}

static struct cluster_call many[100];

static void on_one_of_many(struct cluster_call *, int code, const void *)
{
	f.done += !code;
}

/* However many calls wait, each master gets one query for the leader. */
static void calls_wait_for_an_election_together(void **)
{
	const struct getattr_request req = { .id = 1 };
	unsigned i;

	elect(0);
	ask(false);
	sim_run(f.loop, 20);
	elect(N_MASTERS);
	master_stop(0);
	sim_run(f.loop, 20);
	for (i = 0; i < ARRAY_SIZE(many); i++)
		cluster_send(&f.cluster, &many[i],
			     &(struct cluster_call_options){ 0 },
			     RPC_MASTER_METHOD(getattr), &req, on_one_of_many);
	sim_run(f.loop, 4000);
	assert_int_equal(f.masters[1].calls + f.masters[2].calls, 0);
	f.done = 0;
	elect(1);
	sim_run(f.loop, 5);
	assert_int_equal(f.done, ARRAY_SIZE(many));
	assert_int_equal(f.masters[1].calls, ARRAY_SIZE(many));
}

/* A loopback address that a remote master reports is not usable from here. */
static void a_loopback_address_is_trusted_only_locally(void **)
{
	static const uint8_t key[32] = "key";
	static const char there[] = "there:1", here[] = "127.0.0.1:1";
	const struct member_info members[] = {
		{ .id = 1, .address = { there, strlen(there) } },
		{ .id = 9, .address = { here, strlen(here) } },
	};

	close_cluster();
	f.me.key = f.master.key = key;
	master_stop(0);
	master_start(0);
	assert_int_equal(
		rpc_server_listen(f.masters[0].server, there, NULL, NULL), 0);
	f.quorum.members.at = members;
	f.quorum.members.n = 2;
	elect(0);
	open_cluster(30000, 0);
	ask(false);
	sim_run(f.loop, 20);
	assert_int_equal(f.cluster.masters.n, N_MASTERS + 1);
	close_cluster();
	open_cluster_at((const char *const[]){ there, NULL }, 30000, 0);
	ask(false);
	sim_run(f.loop, 20);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.cluster.masters.n, 1);
}

static void a_removed_member_may_still_reply(void **)
{
	static const uint8_t key[32] = "key";
	const struct member_info both[] = {
		{ .id = 1, .address = { "there:1", 7 } },
		{ .id = 2, .address = { "unix:/m1", 8 } },
	};

	close_cluster();
	f.me.key = f.master.key = key;
	master_stop(0);
	master_start(0);
	assert_int_equal(
		rpc_server_listen(f.masters[0].server, "there:1", NULL, NULL),
		0);
	f.quorum.members.at = both;
	f.quorum.members.n = 2;
	elect(0);
	open_cluster_at((const char *const[]){ addresses[1], NULL }, 30000, 0);
	ask(false);
	sim_run(f.loop, 50);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.cluster.masters.n, 2);
	elect(N_MASTERS);
	f.quorum.members.at = &both[1];
	f.quorum.members.n = 1;
	ask(false);
	sim_run(f.loop, 50);
	assert_int_equal(f.done, 0);
	elect(1);
	sim_run(f.loop, 50);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.code, 0);
}

TEST_MAIN(TEST_WITH(a_master_that_was_down_is_soon_known_again),
	  TEST_WITH(a_finished_search_causes_no_pings),
	  TEST_WITH(only_mountpoints_connect_to_followers),
	  TEST_WITH(a_replaced_leader_stays_a_known_member),
	  TEST_WITH(a_removed_member_may_still_reply),
	  TEST_WITH(a_silent_master_is_left_when_another_leads),
	  TEST_WITH(a_silent_master_is_waited_for_while_it_leads),
	  TEST_WITH(a_leader_is_followed_to_its_other_address),
	  TEST_WITH(a_master_silent_from_the_start_is_left_too),
	  TEST_WITH(a_master_of_another_cluster_is_no_reason_to_wait),
	  TEST_WITH(calls_wait_for_an_election_together),
	  TEST_WITH(a_loopback_address_is_trusted_only_locally),
	  TEST_WITH(a_follower_is_skipped_without_backoff),
	  TEST_WITH(without_a_leader_calls_back_off),
	  TEST_WITH(a_dead_master_is_skipped_without_backoff),
	  TEST_WITH(a_call_without_retries_finds_the_leader),
	  TEST_WITH(a_call_that_is_made_once_is_not_repeated),
	  TEST_WITH(an_attempt_timeout_also_limits_the_call),
	  TEST_WITH(a_call_cancelled_when_its_time_is_up_ends_once),
	  TEST_WITH(all_waiters_get_the_error_of_a_failed_refresh),
	  TEST_WITH(a_master_that_timed_out_is_not_tried_next))
