/*
 * Tests that a client finds and follows the leader of three real masters when
 * it is configured with the address of only one.
 */

#include "lib/test.h"

#include <string.h>

#include "cluster/cluster.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/state/state.h"

#define MASTERS 3
#define URI     "fake://bucket"

static const uint8_t key[32] = "the key of a simulated cluster";

struct question {
	struct cluster_call call;
	int done, code;
};

static struct fixture {
	struct loop *loop;
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum masters;
	struct rpc_identity me;
	struct cluster cluster;
	uint64_t sequence;
	int held;
} f;

static void hold(void *)
{
	f.held++;
}

static void release(void *)
{
	f.held--;
}

static void close_cluster(void)
{
	cluster_stop(&f.cluster);
	sim_run(f.loop, 100);
	assert_int_equal(f.held, 0);
	cluster_close(&f.cluster);
}

/* The client knows only the address of member `i`. */
static void know_only(unsigned i)
{
	const char *const addresses[] = { sim_address(i + 1), NULL };
	const struct cluster_options o = {
		.loop = f.loop,
		.identity = &f.me,
		.masters = addresses,
		.host = "here",
		.wait_ms = 30000,
		.hold = hold,
		.release = release,
	};

	cluster_init(&f.cluster, &o);
}

static int setup(void **)
{
	f = (struct fixture){ 0 };
	f.me.role = RPC_CLIENT;
	f.me.key = key;
	f.loop = sim_new();
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.masters, MASTERS, f.loop, f.net, key);
	assert_int_equal(sim_quorum_leader(&f.masters), 0);
	return 0;
}

static int teardown(void **)
{
	close_cluster();
	sim_quorum_close(&f.masters);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

static void on_answer(struct cluster_call *call, int code, const void *)
{
	struct question *q = container_of(call, struct question, call);

	q->done++;
	q->code = code;
}

static void ask(struct question *q, const struct rpc_method *method,
		const void *request)
{
	q->done = 0;
	cluster_send(&f.cluster, &q->call, &(struct cluster_call_options){ 0 },
		     method, request, on_answer);
}

/* Changes the namespace, which requires a leader with a quorum. */
static void mount(struct question *q, const char *path)
{
	const struct mount_request req = {
		.origin = { .client = 7, .sequence = ++f.sequence },
		.path = { path, strlen(path) },
		.uri = { URI, strlen(URI) },
	};

	ask(q, RPC_MASTER_METHOD(mount), &req);
}

static void answered_within(struct question *q, uint64_t ms)
{
	sim_run(f.loop, ms);
	assert_int_equal(q->done, 1);
	assert_int_equal(q->code, 0);
}

static void one_address_of_any_member_will_do(void **)
{
	static struct question q;

	/* The first entry for new followers may wait for a heartbeat. */
	know_only(0);
	mount(&q, "/first");
	answered_within(&q, 100);
	close_cluster();

	know_only(2);
	mount(&q, "/a");
	answered_within(&q, 40);
	/* The others are known by now. */
	sim_run(f.loop, 500);
	sim_master_crash(&f.masters.at[2]);
	mount(&q, "/b");
	answered_within(&q, 20);
	sim_quorum_start(&f.masters, 2);
	sim_run(f.loop, 1000);
	sim_master_crash(&f.masters.at[0]);
	sim_quorum_elect(&f.masters);
	mount(&q, "/c");
	answered_within(&q, 40);
}

static void an_idle_client_calls_the_new_leader_at_once(void **)
{
	static struct question q;

	know_only(0);
	mount(&q, "/a");
	answered_within(&q, 1000);
	sim_master_crash(&f.masters.at[0]);
	sim_quorum_elect(&f.masters);
	sim_run(f.loop, 10);
	mount(&q, "/b");
	answered_within(&q, 10);
}

static void a_call_outlives_its_leader(void **)
{
	static struct question q[20];
	unsigned i;

	know_only(0);
	mount(&q[0], "/a");
	answered_within(&q[0], 1000);
	for (i = 0; i < ARRAY_SIZE(q); i++)
		mount(&q[i], "/b");
	sim_master_crash(&f.masters.at[0]);
	sim_quorum_elect(&f.masters);
	for (i = 0; i < ARRAY_SIZE(q); i++)
		assert_int_equal(q[i].done, 0);
	sim_run(f.loop, 200); /* one mount after the other */
	for (i = 0; i < ARRAY_SIZE(q); i++)
		answered_within(&q[i], 0);
}

static void part_leader(bool parted)
{
	unsigned i;

	sim_net_part(f.net, f.masters.at[0].loop, f.loop, parted);
	for (i = 1; i < MASTERS; i++)
		sim_net_part(f.net, f.masters.at[0].loop, f.masters.at[i].loop,
			     parted);
}

/* The leader's machine dies: its connections stay open, but nothing replies. */
static void a_silent_leader_is_left_as_soon_as_another_leads(void **)
{
	static struct question q;
	unsigned ms;

	know_only(0);
	mount(&q, "/a");
	answered_within(&q, 1000);
	part_leader(true);
	mount(&q, "/b");
	for (ms = 0; ms < 5000 && !f.masters.at[1].master->term &&
		     !f.masters.at[2].master->term;
	     ms++)
		sim_run(f.loop, 1);
	answered_within(&q, 20);
	part_leader(false);
}

static void a_slow_leader_keeps_its_calls(void **)
{
	const struct list_request req = { .path = { "/a", 2 } };
	const struct fake_ufs_numbers *n = fake_ufs_numbers(f.bucket);
	static struct question q;
	uint64_t lists;

	know_only(1);
	mount(&q, "/a");
	answered_within(&q, 1000);
	lists = n->lists;
	fake_ufs_hold(f.bucket, true);
	ask(&q, RPC_MASTER_METHOD(list), &req);
	sim_run(f.loop, 20000);
	assert_int_equal(q.done, 0);
	fake_ufs_hold(f.bucket, false);
	answered_within(&q, 100);
	/* Each master has also tested the silent storage once. */
	assert_int_equal(n->lists, lists + 1 + MASTERS);
}

static void a_removed_member_is_forgotten(void **)
{
	static struct question q;

	know_only(0);
	mount(&q, "/a");
	answered_within(&q, 1000);
	assert_int_equal(f.cluster.masters.n, MASTERS);
	assert_int_equal(sim_quorum_change(&f.masters, 2, false), 0);
	sim_run(f.loop, 61000);
	assert_int_equal(f.cluster.masters.n, MASTERS - 1);
}

TEST_MAIN(TEST_WITH(one_address_of_any_member_will_do),
	  TEST_WITH(an_idle_client_calls_the_new_leader_at_once),
	  TEST_WITH(a_call_outlives_its_leader),
	  TEST_WITH(a_silent_leader_is_left_as_soon_as_another_leads),
	  TEST_WITH(a_slow_leader_keeps_its_calls),
	  TEST_WITH(a_removed_member_is_forgotten))
