/*
 * Tests the background sync, which compares mounts with their storages even
 * when no client uses them.
 */

#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static int mount_synced(const char *interval)
{
	const struct mount_option o = {
		.key = str("acached.sync.interval"),
		.value = str(interval),
	};

	return mount_with("/data", URI, &o, 1);
}

/* Counts the cached entries of a directory, without querying the storage. */
static size_t n_cached(const char *path)
{
	const struct list_request req = { .path = bytes(path), .known = true };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &req, on_list);
	assert_int_equal(await(), 0);
	return f.n;
}

static void changes_in_the_storage_are_noticed(void **)
{
	uint64_t changed, gone;

	fake_ufs_put(f.bucket, "a/changed", 1);
	fake_ufs_put(f.bucket, "a/gone", 1);
	fake_ufs_put(f.bucket, "a/same", 1);
	assert_int_equal(mount_synced("1m"), 0);
	assert_int_equal(list("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	changed = f.ids[0];
	gone = f.ids[1];
	assert_string_equal(f.names[1], "gone");
	fake_ufs_put(f.bucket, "a/changed", 2);
	fake_ufs_remove(f.bucket, "a/gone");
	fake_ufs_put(f.bucket, "a/new 1", 1);
	fake_ufs_put(f.bucket, "a/new 2", 1);
	fake_ufs_put(f.bucket, "b/c", 1);
	sim_run(f.loop, 61000);
	assert_int_equal(getattr(changed), -ESTALE);
	assert_int_equal(getattr(gone), -ESTALE);
	assert_int_equal(n_cached("/data/a"), 4);
	assert_int_equal(n_cached("/data"), 2);
}

/* The background sync keeps the names fresh. */
static void lookups_do_not_wait_for_the_storage(void **)
{
	uint64_t stats;
	int i;

	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount_synced("1m"), 0);
	assert_int_equal(list("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	stats = n_stats();
	for (i = 0; i < 100; i++) {
		sim_run(f.loop, 7000);
		assert_int_equal(stat_path("/data/a/x", false), 0);
	}
	assert_int_equal(n_stats(), stats);
}

static void mounts_without_an_interval_cost_nothing(void **)
{
	static const char *const intervals[] = { "never", "0" };
	uint64_t lists;
	size_t i;

	fake_ufs_put(f.bucket, "a/x", 1);
	for (i = 0; i < ARRAY_SIZE(intervals); i++) {
		assert_int_equal(mount_synced(intervals[i]), 0);
		assert_int_equal(list("/data/a"), 0);
		lists = n_lists();
		sim_run(f.loop, 3600000);
		assert_int_equal(n_lists(), lists);
	}
	assert_int_equal(mount_synced("1m"), 0);
	sim_run(f.loop, 600000);
	assert_in_range(n_lists(), lists + 10, lists + 25);
	assert_int_equal(unmount("/data"), 0);
	lists = n_lists();
	sim_run(f.loop, 600000);
	assert_int_equal(n_lists(), lists);
}

/* A directory that no client has listed is not listed by the sync either. */
static void only_listed_directories_are_compared(void **)
{
	uint64_t lists;

	put_many(3);
	fake_ufs_put(f.bucket, "b/x", 1);
	assert_int_equal(mount_synced("1m"), 0);
	assert_int_equal(stat_path("/data/b/x", false), 0);
	lists = n_lists();
	sim_run(f.loop, 600000);
	assert_int_equal(n_lists(), lists);
}

static void the_listing_rate_is_bounded(void **)
{
	uint64_t lists;
	char name[32];
	int i;

	for (i = 0; i < 1000; i++) {
		snprintf(name, sizeof(name), "%03d/x", i);
		fake_ufs_put(f.bucket, name, 1);
	}
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data"), 0);
	for (i = 0; i < 1000; i++) {
		snprintf(name, sizeof(name), "/data/%03d", i);
		assert_int_equal(list(name), 0);
	}
	sim_run(f.loop, 60000);
	lists = n_lists();
	assert_int_equal(mount_synced("1m"), 0);
	sim_run(f.loop, 1000);
	assert_in_range(n_lists() - lists, 100, 210);
	sim_run(f.loop, 9000);
	assert_int_equal(n_lists() - lists, 1002); /* one by the mount */
}

static void a_new_leader_starts_a_round(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount_synced("1h"), 0);
	assert_int_equal(list("/data/a"), 0);
	sim_run(f.loop, 60000);
	fake_ufs_put(f.bucket, "a/y", 1);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 5000);
	assert_int_equal(n_cached("/data/a"), 2);
}

static void a_storage_that_fails_is_tried_again(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount_synced("1m"), 0);
	assert_int_equal(list("/data/a"), 0);
	fake_ufs_put(f.bucket, "a/y", 1);
	fake_ufs_fail(f.bucket, 0, 2, -EIO);
	sim_run(f.loop, 60000);
	assert_int_equal(n_cached("/data/a"), 1);
	sim_run(f.loop, 60000);
	assert_int_equal(n_cached("/data/a"), 2);
}

/* A directory that may not be listed does not affect the others. */
static void a_directory_that_is_refused_is_left_out(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	fake_ufs_put(f.bucket, "b/x", 1);
	assert_int_equal(mount_synced("1m"), 0);
	assert_int_equal(list("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(list("/data/b"), 0);
	fake_ufs_put(f.bucket, "a/y", 1);
	fake_ufs_put(f.bucket, "b/y", 1);
	fake_ufs_fail(f.bucket, 1, 1, -EACCES);
	sim_run(f.loop, 60000);
	assert_int_equal(n_cached("/data/a") + n_cached("/data/b"), 3);
}

static void a_master_can_stop_during_a_round(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 500, .max_ms = 500 };

	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount_synced("1m"), 0);
	assert_int_equal(list("/data/a"), 0);
	fake_ufs_set(f.bucket, &slow);
	sim_run(f.loop, 54200);
	sim_master_stop(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 5000);
	assert_int_equal(n_cached("/data/a"), 1);
}

TEST_MAIN(TEST_WITH(changes_in_the_storage_are_noticed),
	  TEST_WITH(lookups_do_not_wait_for_the_storage),
	  TEST_WITH(mounts_without_an_interval_cost_nothing),
	  TEST_WITH(only_listed_directories_are_compared),
	  TEST_WITH(the_listing_rate_is_bounded),
	  TEST_WITH(a_new_leader_starts_a_round),
	  TEST_WITH(a_storage_that_fails_is_tried_again),
	  TEST_WITH(a_directory_that_is_refused_is_left_out),
	  TEST_WITH(a_master_can_stop_during_a_round))
