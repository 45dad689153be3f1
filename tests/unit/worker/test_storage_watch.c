/*
 * Tests how workers notice that they cannot use a storage.  The first of three
 * has its own copy of the storage, so that it can fail alone.
 */

#include "worker_fixture.h"

#include <limits.h>

#include "worker/state.h"

#define FILES 40
#define MOUNT 7
#define SIZE  100

static struct fake_ufs *own;

static int open_by_node(struct ufs **out, const struct ufs_env *env,
			const char *uri, struct err *err)
{
	return fake_ufs_open(out, env,
			     env->loop == f.nodes[0].loop ? "fake://own" : uri,
			     err);
}

static int begin(void **state)
{
	struct fake_ufs *shared;

	setup(state);
	node_stop(0);
	f.open_ufs = open_by_node;
	shared = f.ufs;
	own = fake_ufs_new("fake://own", 1);
	for (uint64_t id = 1; id <= FILES; id++) {
		f.ufs = own;
		put_file(id, SIZE);
		f.ufs = shared;
		put_file(id, SIZE);
	}
	for (unsigned i = 0; i < N_WORKERS; i++)
		node_start(i);
	return 0;
}

static int end(void **state)
{
	teardown(state);
	fake_ufs_free(own);
	return 0;
}

static uint32_t relay(void)
{
	return storage_watch_relay(&f.nodes[0].worker->mounts, MOUNT);
}

static bool has_fault(void)
{
	return storage_watch_has_fault(&f.nodes[0].worker->mounts, MOUNT);
}

static void expect_read(uint64_t id, uint64_t within_ms, int code)
{
	struct reading r;

	read_begin(&r, 0, id, 0, SIZE);
	run(within_ms);
	assert_int_equal(r.calls, 1);
	assert_int_equal(r.code, code);
	read_end(&r);
}

static void refuse(struct fake_ufs *ufs, unsigned n)
{
	fake_ufs_fail(ufs, 0, n, -EACCES);
}

static void a_silent_storage_is_read_through_a_peer(void **)
{
	uint64_t reads;

	fake_ufs_hold(own, true);
	expect_read(1, 3200, 0);
	for (uint64_t id = 2; id < FILES; id++) {
		expect_read(id, 100, 0);
		run(2000);
	}
	fake_ufs_hold(own, false);
	run(10000);
	assert_false(has_fault());
	reads = numbers()->reads;
	expect_read(FILES, 100, 0);
	assert_int_equal(numbers()->reads, reads);
}

static void another_peer_replaces_the_relay(void **)
{
	refuse(own, INT_MAX);
	expect_read(1, 100, 0);
	node_stop(relay() - 1);
	expect_read(2, 1000, 0);
}

static void an_outage_adds_few_requests_and_no_wait(void **)
{
	refuse(own, INT_MAX);
	refuse(f.ufs, INT_MAX);
	for (uint64_t id = 1; id <= FILES; id++)
		expect_read(id, 40, -EACCES);
	assert_true(has_fault() && !relay());
	assert_in_range(numbers()->failed + fake_ufs_numbers(own)->failed,
			FILES, FILES + 5);
	refuse(own, 0);
	run(10000);
	assert_false(has_fault());
}

static void a_file_that_all_are_refused_is_no_fault(void **)
{
	run(5000);
	refuse(own, 3); /* the read, its retry with current keys, and a probe */
	refuse(f.ufs, N_WORKERS - 1);
	expect_read(1, 100, -EACCES);
	assert_int_equal(numbers()->failed, N_WORKERS - 1);
	assert_false(has_fault());
}

static void a_slow_storage_is_no_fault(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 6000, .max_ms = 6000 };

	fake_ufs_set(own, &slow);
	fake_ufs_set(f.ufs, &slow);
	expect_read(1, 6100, 0);
	for (unsigned i = 0; i < 60; i++) {
		assert_false(has_fault());
		run(1000);
	}
	assert_int_equal(fake_ufs_numbers(own)->reads, 2);
}

#define TEST_WATCH(fn) cmocka_unit_test_setup_teardown(fn, begin, end)

TEST_MAIN(TEST_WATCH(a_silent_storage_is_read_through_a_peer),
	  TEST_WATCH(another_peer_replaces_the_relay),
	  TEST_WATCH(an_outage_adds_few_requests_and_no_wait),
	  TEST_WATCH(a_file_that_all_are_refused_is_no_fault),
	  TEST_WATCH(a_slow_storage_is_no_fault))
