/*
 * Tests chain broadcast: a large file that two workers read at the same time is
 * forwarded from one to the other.
 */

#include "worker_fixture.h"

#include <errno.h>

enum { SIZE = 10 };

static const uint64_t part = 256 * KIB;

/* A worker that requests a range in a chain broadcast. */
struct asking {
	struct rpc_pending pending;
	char buf[256 * 1024];
	int calls, code;
	uint32_t ask;
};

static void on_asked(struct rpc_pending *p, int code, const void *reply)
{
	struct asking *a = container_of(p, struct asking, pending);
	const struct read_reply *r = reply;

	a->calls++;
	a->code = code;
	a->ask = r ? r->ask : 0;
}

static void ask_begin(struct asking *a, unsigned node, uint32_t asker,
		      bool sent)
{
	const struct read_request req = {
		.id = 1,
		.len = (uint32_t)part,
		.epoch = f.epoch,
		.if_present = true,
		.asker = asker,
		.range = (uint32_t)part,
		.sent = sent,
	};

	*a = (struct asking){ .calls = 0 };
	a->pending.data = a->buf;
	a->pending.data_len = part;
	rpc_call(f.nodes[node].client, RPC_WORKER_METHOD(read), &a->pending,
		 &req, on_asked);
}

static void ask(struct asking *a, unsigned node, uint32_t asker, bool sent)
{
	ask_begin(a, node, asker, sent);
	run(1000);
	assert_int_equal(a->calls, 1);
}

/* Returns the node number of the home worker of file 1, which must not have
 * been read yet. */
static unsigned find_home(void)
{
	static struct asking a;

	ask(&a, 0, 99, false);
	return a.code ? 1 : 0;
}

static void the_home_names_the_last_receiver_of_a_range(void **)
{
	static struct asking a;
	unsigned home, other;

	node_start(1);
	run(3000);
	put_file(1, SIZE * MIB);
	home = find_home();
	other = 1 - home;
	ask(&a, home, other + 1, false);
	assert_int_equal(a.code, 0);
	assert_int_equal(a.ask, 0);
	assert_int_equal(a.pending.data_got, part);
	ask(&a, home, 99, false);
	assert_int_equal(a.ask, other + 1);
	assert_int_equal(a.pending.data_got, 0);
	/* If the named worker lacks the range, the requester falls back to the
	 * home worker. */
	ask(&a, other, 0, true);
	assert_int_equal(a.code, -ENOENT);
	ask(&a, home, 0, true);
	assert_int_equal(a.pending.data_got, part);
	assert_int_equal(numbers()->reads, 1);
}

static void a_part_is_forwarded_before_the_rest_arrives(void **)
{
	static struct asking a;
	struct reading r;
	unsigned other, ms;

	node_start(1);
	run(3000);
	put_file(1, SIZE * MIB);
	other = 1 - find_home();
	read_begin(&r, other, 1, 0, 4 * MIB);
	a.code = -ENOENT; /* until the worker has begun the fetch */
	for (ms = 0; ms < 1000 && !(a.calls && !a.code); ms++) {
		if (a.code)
			ask_begin(&a, other, 0, true);
		run(1);
	}
	assert_int_equal(a.pending.data_got, part);
	run(10); /* A complete range would have reached its reader. */
	assert_int_equal(r.calls, 0);
	run(1000);
	read_end(&r);
	assert_int_equal(r.n, 4 * MIB);
}

static void a_file_that_both_read_is_fetched_once(void **)
{
	struct reading r[2];
	uint64_t id, at;

	node_start(1);
	run(3000);
	for (id = 1; id < 6; id++) {
		put_file(id, SIZE * MIB);
		for (at = 0; at < SIZE * MIB; at += MIB) {
			read_begin(&r[0], 0, id, at, MIB);
			read_begin(&r[1], 1, id, at, MIB);
			run(500);
			read_end(&r[0]);
			read_end(&r[1]);
			assert_int_equal(r[0].n, MIB);
			assert_int_equal(r[1].n, MIB);
		}
		assert_int_equal(numbers()->bytes, id * SIZE * MIB);
		assert_int_equal(in_store(id) + store_present(f.nodes[1].store,
							      id, 0,
							      SIZE * MIB),
				 SIZE * MIB);
	}
}

static void a_read_succeeds_without_the_home(void **)
{
	struct reading r;
	uint64_t at;

	node_start(1);
	run(3000);
	put_file(1, SIZE * MIB);
	read_begin(&r, 1 - find_home(), 1, 0, MIB);
	run(500);
	read_end(&r);
	sim_net_part(f.net, f.nodes[0].loop, f.nodes[1].loop, true);
	for (at = MIB; at < SIZE * MIB; at += MIB) {
		read_begin(&r, 1, 1, at, MIB);
		run(3000);
		read_end(&r);
		assert_int_equal(r.n, MIB);
	}
	sim_net_part(f.net, f.nodes[0].loop, f.nodes[1].loop, false);
}

TEST_MAIN(TEST_WITH(the_home_names_the_last_receiver_of_a_range),
	  TEST_WITH(a_part_is_forwarded_before_the_rest_arrives),
	  TEST_WITH(a_file_that_both_read_is_fetched_once),
	  TEST_WITH(a_read_succeeds_without_the_home))
