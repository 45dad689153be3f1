/* Tests the directory's table, and the calls that serve a worker's pool. */

#include "worker_fixture.h"

#include <errno.h>

#include "base/mem.h"
#include "store/cache/sharing.h"
#include "worker/state.h"

static uint32_t tag_of(uint64_t n)
{
	return pool_tag((struct pool_key){ 0 }, n);
}

static void the_best_of_many_holders_stay(void **)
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

static void a_block_takes_ten_bytes_of_the_limit(void **)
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
	run(1000);
}

static void only_workers_of_a_job_are_served(void **)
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

/* Returns the first worker's pools.  The second also plays `more` members. */
static struct pools *start_job(unsigned more)
{
	struct open_mount *m;

	restart_with_pool(RPC_WORKER);
	if (!f.nodes[0].worker->env.pool)
		skip();
	put_file(1, 1);
	read_file(1);
	/* The fake storage has no identity, so its files would get no keys. */
	m = map_get(&f.nodes[0].worker->mounts.by_id, 7);
	m->identity.root = mem_printf("fake");
	f.absent_workers = more;
	node_start(1);
	return &f.nodes[0].worker->pools;
}

static void on_ignored(struct rpc_pending *, int, const void *)
{
}

static void few_pools_are_listed_at_a_time(void **)
{
	const struct pools *pools = start_job(50);
	static struct rpc_pending call;

	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(pool_find), &call,
		 &(struct pool_find_request){ 0 }, on_ignored);
	while (!call.answered) {
		unsigned n = 0;

		run(1);
		for (unsigned i = 0; i < pools->n_members; i++)
			n += pools->members[i]->listing != NULL;
		assert_in_range(n, 0, 16);
	}
	for (unsigned i = 0; i < pools->n_members; i++)
		assert_true(pools->members[i]->is_listed[0]);
}

static void a_failed_listing_is_retried(void **)
{
	const struct pools *pools = start_job(20);
	struct pool_work *lists = &f.nodes[1].worker->pools.lists;

	*lists = (struct pool_work){ .running = 1 }; /* It has stalled. */
	assert_int_equal(CALL(pool_find, .tag = 1), 0);
	assert_false(pools->members[1]->is_listed[0]);
	lists->running = 0;
	run(4000);
	assert_true(pools->members[1]->is_listed[0]);
}

static void an_idle_directory_is_freed(void **)
{
	struct holder_table *table = &start_job(4)->directory.table;

	assert_int_equal(CALL(pool_find, .tag = 1), 0);
	holder_table_add(table, (struct holder_entry){ 1, 1, 0 });
	run(10000);
	assert_null(table->slots);
}

static void slow_owners_delay_a_reader_once(void **)
{
	struct pool_directory *d;
	struct reading r;
	unsigned ms = 0;

	start_job(50);
	/* Lookups wait there until the directory has begun. */
	d = &f.nodes[1].worker->pools.directory;
	d->first = 0;
	d->last = UINT32_MAX;
	for (unsigned i = 0; i < POOL_SUBDIRS; i++)
		d->parts[i].state = PART_LISTING;
	for (unsigned id = 2; id < 22; id++) {
		put_file(id, 1);
		for (read_begin(&r, 0, id, 0, 1); !r.calls; ms += 10)
			run(10);
		read_end(&r);
	}
	d->begun_ms = loop_now_ms(f.loop);
	run(2500);
	assert_in_range(ms, 1000, 15000);
}

static struct pool_key sent_key;

static void on_keyed(struct rpc_pending *, int code, const void *reply)
{
	const struct read_reply *r = reply;

	assert_int_equal(code, 0);
	sent_key = (struct pool_key){ r->key_high, r->key_low };
}

static void bytes_from_a_fetch_have_its_key(void **)
{
	const struct read_request req = {
		.id = 2, .len = 1, .if_present = true, .sent = true
	};
	char byte;
	struct rpc_pending call = { .data = &byte, .data_len = 1 };

	start_job(0);
	node_stop(1); /* The first worker becomes the home. */
	f.epoch++;
	run(2500);
	put_file(2, MIB);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(read), &call, &req,
		 on_keyed);
	run(1000);
	assert_true(pool_key_is_set(sent_key));
	assert_true(
		pool_key_same(sent_key, store_file_key(f.nodes[0].store, 2)));
}

#define WITH_WORKER(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

TEST_MAIN(cmocka_unit_test(the_best_of_many_holders_stay),
	  cmocka_unit_test(a_block_takes_ten_bytes_of_the_limit),
	  WITH_WORKER(only_workers_of_a_job_are_served),
	  WITH_WORKER(few_pools_are_listed_at_a_time),
	  WITH_WORKER(a_failed_listing_is_retried),
	  WITH_WORKER(an_idle_directory_is_freed),
	  WITH_WORKER(slow_owners_delay_a_reader_once),
	  WITH_WORKER(bytes_from_a_fetch_have_its_key))
