/*
 * Tests the block reports (lists of cached files) that a worker sends to
 * follower masters.
 */

#include "worker_fixture.h"

#include <errno.h>
#include <string.h>

#include "lib/sim.h"

static struct {
	struct loop *loop;
	struct rpc_server *server;
	uint64_t life, heard;
	unsigned reports, fulls;
	unsigned complete[N_FILES], removed[N_FILES];
	bool report;  /* requests a full report */
	bool refuses; /* knows no leader */
	bool holds_back;
	struct rpc_call *call; /* whose reply is delayed */
} follower;

static void serve_holds(void *, struct rpc_call *call, const void *request)
{
	const struct holds_request *req = request;
	const bool follows = req->full || (req->life == follower.life &&
					   (req->number == follower.heard ||
					    req->number == follower.heard + 1));
	const struct holds_reply reply = { follower.report || !follows };
	size_t i;

	assert_int_equal(req->worker, 1);
	follower.reports++;
	follower.fulls += req->full;
	assert_int_equal(req->added.n, 0);
	if (follower.refuses) {
		rpc_fail(call, ERR_NOT_LEADER, "no master leads yet");
		return;
	}
	follower.report = false;
	if (!follows) {
		rpc_reply(call, &reply);
		return;
	}
	follower.life = req->life;
	follower.heard = req->number;
	for (i = 0; i < req->complete.n; i++)
		follower.complete[req->complete.at[i]]++;
	for (i = 0; i < req->removed.n; i++)
		follower.removed[req->removed.at[i]]++;
	if (follower.holds_back)
		follower.call = call;
	else
		rpc_reply(call, &reply);
	follower.holds_back = false;
}

static const rpc_handler handlers[] = { [MASTER_CALL_holds] = serve_holds };

static void follower_begin(void)
{
	const struct rpc_service service = {
		.name = "master",
		.methods = rpc_master_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
	};

	follower.server =
		rpc_server_new(follower.loop, &service, &f.master_identity);
	assert_int_equal(
		rpc_server_listen(follower.server, FOLLOWER, NULL, NULL), 0);
	rpc_server_set_node(follower.server, 2);
}

static void follower_end(void)
{
	rpc_server_close(follower.server);
	follower.server = NULL;
}

/* Restarts the worker, so that it learns of the follower at startup. */
static int setup_with_follower(void **state)
{
	int rv = setup(state);

	memset(&follower, 0, sizeof(follower));
	follower.loop = sim_new_beside(f.loop);
	sim_net_join(f.net, follower.loop);
	follower_begin();
	node_stop(0);
	f.has_follower = true;
	put_file(1, 100 * KIB);
	put_file(2, 100 * KIB);
	node_start(0);
	return rv;
}

static int teardown_with_follower(void **state)
{
	if (follower.server)
		follower_end();
	run(100);
	sim_net_leave(f.net, follower.loop);
	sim_free(follower.loop);
	return teardown(state);
}

#define TEST_HERE(name)                                            \
	cmocka_unit_test_setup_teardown(name, setup_with_follower, \
					teardown_with_follower)

static void a_full_list_is_followed_by_changes_only(void **)
{
	run(2000);
	assert_int_equal(follower.fulls, 1);
	read_file(1);
	run(3000);
	assert_int_equal(follower.complete[1], 1);
	store_drop(f.nodes[0].store, 1);
	read_file(2);
	run(3000);
	assert_int_equal(follower.removed[1], 1);
	assert_int_equal(follower.complete[2], 1);
	assert_int_equal(follower.fulls, 1);
	assert_int_equal(f.complete[2], 1);
}

/* They let the follower notice that it has missed a report. */
static void empty_reports_are_sent_periodically(void **)
{
	unsigned before;

	run(2000);
	before = follower.reports;
	run(30000);
	assert_in_range(follower.reports, before + 7, before + 11);
	follower.report = true;
	read_file(1);
	run(3000);
	assert_int_equal(follower.fulls, 2);
	assert_int_equal(follower.complete[1], 2);
}

static void a_returning_follower_gets_the_difference(void **)
{
	run(2000);
	follower_end();
	read_file(1);
	run(30000);
	read_file(2);
	follower_begin();
	run(15000);
	assert_int_equal(follower.fulls, 1);
	assert_int_equal(follower.complete[1], 1);
	assert_int_equal(follower.complete[2], 1);
}

/* Otherwise a list of millions of files would be built every three seconds. */
static void an_unreachable_follower_gets_no_full_list(void **)
{
	read_file(1);
	node_stop(0);
	follower.fulls = follower.reports = follower.complete[1] = 0;
	follower.refuses = true;
	node_start(0);
	run(60000);
	assert_in_range(follower.reports, 10, 30);
	assert_int_equal(follower.fulls, 0);
	follower.refuses = false;
	run(6000);
	assert_int_equal(follower.fulls, 1);
	assert_int_equal(follower.complete[1], 1);
}

/* While the leader is unreachable, the worker keeps the state of its reports to
 * the followers, because the masters rarely change. */
static void a_search_for_the_leader_keeps_the_followers(void **)
{
	run(2000);
	follower_end();
	master_end();
	run(10000);
	master_begin();
	run(10000);
	read_file(1);
	follower_begin();
	run(90000);
	assert_int_equal(follower.fulls, 1);
	assert_int_equal(follower.complete[1], 1);
}

/* When the follower's reply to a report arrives, the leader no longer has the
 * worker registered. */
static void no_report_is_sent_before_registration(void **)
{
	const struct sim_net_faults slow = { .min_ms = 20, .max_ms = 20 };
	const struct holds_reply reply = { 0 };

	run(2000);
	follower.holds_back = true;
	read_file(1);
	run(2000);
	assert_non_null(follower.call);
	read_file(2);
	run(1500);
	sim_net_set(f.net, &slow);
	f.register_again = true;
	while (f.register_again)
		run(1);
	run(5);
	rpc_reply(follower.call, &reply);
	run(3000);
	assert_int_equal(follower.complete[2], 1);
}

TEST_MAIN(TEST_HERE(a_full_list_is_followed_by_changes_only),
	  TEST_HERE(an_unreachable_follower_gets_no_full_list),
	  TEST_HERE(a_search_for_the_leader_keeps_the_followers),
	  TEST_HERE(no_report_is_sent_before_registration),
	  TEST_HERE(empty_reports_are_sent_periodically),
	  TEST_HERE(a_returning_follower_gets_the_difference))
