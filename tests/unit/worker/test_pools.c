/* Tests the directory's table, and the calls that serve a worker's pool. */

#include "worker_fixture.h"

#include <errno.h>

#include "worker/state.h"

static uint32_t tag_of(uint64_t n)
{
	return pool_tag((struct pool_key){ 0 }, n);
}

static void the_best_of_many_holders_stay(void **state ATTR_UNUSED)
{
	struct holder_table t = { .max_bytes = MIB };
	struct holder_entry found[POOL_HOLDERS];

	for (unsigned i = 0; i < 2000; i++) {
		const uint16_t n = (uint16_t)(i * 7 % 1000);

		holder_table_add(&t, (struct holder_entry){ UINT32_MAX, n, n });
	}
	assert_int_equal(t.used, POOL_HOLDERS);
	assert_int_equal(holder_table_find(&t, UINT32_MAX, found), t.used);
	for (unsigned i = 0; i < POOL_HOLDERS; i++)
		assert_int_equal(found[i].holder, 999 - i);
	holder_table_clear(&t);
	assert_int_equal(holder_table_find(&t, UINT32_MAX, found), 0);
}

static void a_block_takes_ten_bytes_of_the_limit(void **state ATTR_UNUSED)
{
	struct holder_table t = { .max_bytes = 1000000 };
	struct holder_entry found[POOL_HOLDERS];

	for (unsigned i = 0; i < 200000; i++)
		holder_table_add(&t, (struct holder_entry){ tag_of(i), 1, 0 });
	assert_true(t.size * sizeof(*t.slots) <= t.max_bytes);
	for (unsigned i = 0; i < 200000; i++)
		assert_int_equal(holder_table_find(&t, tag_of(i), found),
				 i < 100000);
	holder_table_clear(&t);
}

#define CALL(name, ...)                                      \
	call_worker(0, RPC_WORKER_METHOD(name),              \
		    &(struct name##_request){ __VA_ARGS__ }, \
		    &(struct name##_reply){ 0 }, 0)

static void expect_of_all_calls(int code)
{
	assert_int_equal(CALL(pool_find, .tag = 1), code);
	assert_int_equal(CALL(pool_list, .subdirs = { "a", 1 }), code);
	assert_int_equal(CALL(pool_read, .size = 1, .len = 1), code);
}

static void restart_with_pool(enum rpc_role caller)
{
	node_stop(0);
	f.has_pools = true;
	f.identity.role = caller;
	node_start(0);
	/* Simulated time would not wait for real threads. */
	assert_int_equal(
		workpool_new(&f.nodes[0].worker->pools.threads, "pool", 0), 0);
	run(1000);
}

static void only_workers_of_a_job_are_served(void **state ATTR_UNUSED)
{
	expect_of_all_calls(-EOPNOTSUPP);
	restart_with_pool(f.identity.role);
	if (CALL(pool_find, .tag = 1) == -EOPNOTSUPP)
		skip(); /* The file system lacks extended attributes. */
	expect_of_all_calls(-EACCES);
	restart_with_pool(RPC_WORKER);
	expect_of_all_calls(0);

	assert_int_equal(CALL(pool_list, .last = 1), -EINVAL);
	assert_int_equal(CALL(pool_read, .size = 1), -EINVAL);
	assert_int_equal(CALL(pool_read, .size = 1, .len = 2), -EINVAL);
	assert_int_equal(CALL(pool_read, .size = 9, .offset = 1, .len = 1),
			 -EINVAL);
	assert_int_equal(CALL(pool_read, .size = 9, .offset = MIB, .len = 1),
			 -EINVAL);
	assert_int_equal(CALL(pool_read, .size = 9 * MIB, .len = 5 * MIB),
			 -EINVAL);
}

TEST_MAIN(cmocka_unit_test(the_best_of_many_holders_stay),
	  cmocka_unit_test(a_block_takes_ten_bytes_of_the_limit),
	  cmocka_unit_test_setup_teardown(only_workers_of_a_job_are_served,
					  setup, teardown))
