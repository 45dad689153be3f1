/*
 * Tests the `fetch_ahead` call, which prefetches files that will be read soon.
 */

#include "worker_fixture.h"

#include <errno.h>

/* A `fetch_ahead` call in flight. */
struct asked {
	struct rpc_pending pending;
	int calls, code;
	bool cached, fetched;
};

static void on_answer(struct rpc_pending *p, int code, const void *reply)
{
	struct asked *a = container_of(p, struct asked, pending);
	const struct fetch_ahead_reply *r = reply;

	a->calls++;
	a->code = code;
	a->cached = reply && r->cached;
	a->fetched = reply && r->fetched;
}

static void ask(struct asked *a, uint64_t id, uint64_t len)
{
	const struct fetch_ahead_request req = {
		.id = id,
		.len = len,
		.epoch = f.epoch,
	};

	*a = (struct asked){ 0 };
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(fetch_ahead), &a->pending,
		 &req, on_answer);
}

static void cancel(struct asked *a)
{
	rpc_cancel(&a->pending);
	run(100);
	assert_int_equal(a->calls, 1);
	assert_int_equal(a->code, -ECANCELED);
}

/* Fills the cache with files that the eviction policy prefers to new ones. */
static void fill_cache(void)
{
	uint64_t id;

	node_stop(0);
	f.evictor = "retain";
	f.max_ahead = 24 * MIB;
	node_start(0);
	for (id = 60; id > 40; id--) {
		put_file(id, 4 * MIB);
		read_file(id);
	}
}

static void a_prefetched_file_is_cached(void **)
{
	struct asked a;

	put_file(1, 9 * MIB);
	ask(&a, 1, 9 * MIB);
	run(200);
	assert_int_equal(a.calls, 1);
	assert_int_equal(a.code, 0);
	assert_true(a.cached && a.fetched);
	assert_int_equal(in_store(1), 9 * MIB);
	assert_int_equal(numbers()->reads, 3);
	assert_int_equal(read_file(1), 9 * MIB);
	ask(&a, 1, 9 * MIB);
	run(100);
	assert_true(a.cached && !a.fetched);
	assert_int_equal(numbers()->reads, 3);
}

static void an_uncached_prefetch_stays_in_memory(void **)
{
	struct asked a[5];
	uint64_t id, reads;

	fill_cache();
	for (id = 1; id <= 5; id++) {
		put_file(id, 4 * MIB);
		ask(&a[id - 1], id, 4 * MIB);
	}
	run(200);
	/* Read more other data than the worker keeps in memory, and wait a long
	 * time. */
	for (id = 10; id < 30; id++) {
		put_file(id, 4 * MIB);
		assert_int_equal(read_file(id), 4 * MIB);
	}
	run(60000);
	reads = numbers()->reads;
	for (id = 1; id <= 5; id++) {
		assert_int_equal(a[id - 1].calls, 0);
		assert_int_equal(in_store(id), 0);
		assert_int_equal(read_file(id), 4 * MIB);
		cancel(&a[id - 1]);
	}
	assert_int_equal(numbers()->reads, reads);
	run(60000); /* the prefetched data is then discarded */
	assert_int_equal(read_file(1), 4 * MIB);
	assert_true(numbers()->reads > reads);
}

static void prefetched_bytes_are_limited(void **)
{
	struct asked a[10];
	uint64_t id, reads;

	fill_cache();
	reads = numbers()->reads;
	for (id = 1; id <= 10; id++) {
		put_file(id, 4 * MIB);
		ask(&a[id - 1], id, 4 * MIB);
	}
	run(1000);
	assert_int_equal(numbers()->reads, reads + 6);
	cancel(&a[0]);
	cancel(&a[9]); /* this call is still queued */
	run(1000);
	assert_int_equal(numbers()->reads, reads + 7);
	/* The requesting program exits. */
	rpc_client_close(f.nodes[0].client);
	run(100);
	f.nodes[0].client =
		rpc_client_new(f.loop, f.nodes[0].address, &f.identity);
	for (id = 1; id <= 6; id++) {
		put_file(30 + id, 4 * MIB);
		ask(&a[id - 1], 30 + id, 4 * MIB);
	}
	run(1000);
	assert_int_equal(numbers()->reads, reads + 13);
	for (id = 1; id <= 6; id++)
		cancel(&a[id - 1]);
}

static void a_read_retries_a_failed_prefetch(void **)
{
	struct asked a;

	put_file(1, MIB);
	fake_ufs_fail(f.ufs, 0, 1, -EIO);
	ask(&a, 1, MIB);
	run(100);
	assert_int_equal(a.calls, 1);
	assert_int_equal(a.code, -EIO);
	assert_int_equal(read_file(1), MIB);
	ask(&a, 50, MIB); /* there is no such file */
	run(100);
	assert_int_equal(a.calls, 1);
	assert_true(a.code < 0);
}

static void prefetch_calls_are_answered_at_shutdown(void **)
{
	struct asked a[10];
	uint64_t id;

	fill_cache();
	for (id = 1; id <= 10; id++) {
		put_file(id, 4 * MIB);
		ask(&a[id - 1], id, 4 * MIB);
	}
	run(200);
	node_stop(0);
	for (id = 1; id <= 10; id++)
		assert_int_equal(a[id - 1].calls, 1);
}

TEST_MAIN(TEST_WITH(a_prefetched_file_is_cached),
	  TEST_WITH(an_uncached_prefetch_stays_in_memory),
	  TEST_WITH(prefetched_bytes_are_limited),
	  TEST_WITH(a_read_retries_a_failed_prefetch),
	  TEST_WITH(prefetch_calls_are_answered_at_shutdown))
