/*
 * Tests the mount option acached.sync.interval, which limits the age of cached
 * metadata when it is used.
 */

#include "master_fixture.h"

#include <errno.h>
#include <string.h>

static int mount_synced(const char *interval)
{
	const struct mount_option o = {
		.key = str("acached.sync.interval"),
		.value = str(interval),
	};

	return mount_with("/data", URI, &o, 1);
}

static void without_it_nothing_is_looked_at_again(void **state ATTR_UNUSED)
{
	fake_ufs_put(f.bucket, "a/x", 100);
	assert_int_equal(mount_synced("never"), 0);
	assert_int_equal(list("/data/a"), 0);
	fake_ufs_put(f.bucket, "a/x", 200);
	sim_run(f.loop, 3600000);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 100);
}

static void with_0_each_use_asks(void **state ATTR_UNUSED)
{
	fake_ufs_put(f.bucket, "a/x", 100);
	assert_int_equal(mount_synced("0"), 0);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	fake_ufs_put(f.bucket, "a/x", 200);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 200);
	assert_int_equal(stat_path("/data/a/y", false), -ENOENT);
	fake_ufs_put(f.bucket, "a/y", 1);
	assert_int_equal(stat_path("/data/a/y", false), 0);
	fake_ufs_put(f.bucket, "a/z", 1);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(f.n, 3);
	fake_ufs_remove(f.bucket, "a/x");
	assert_int_equal(stat_path("/data/a/x", false), -ENOENT);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(f.n, 2);
}

static void a_time_is_how_old_it_may_be(void **state ATTR_UNUSED)
{
	uint64_t lists, stats;

	fake_ufs_put(f.bucket, "a/x", 100);
	assert_int_equal(mount_synced("5m"), 0);
	assert_int_equal(list("/data/a"), 0);
	lists = n_lists();
	stats = n_stats();
	fake_ufs_put(f.bucket, "a/x", 200);
	sim_run(f.loop, 200000);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 100);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(n_lists(), lists);
	assert_int_equal(n_stats(), stats);
	sim_run(f.loop, 110000);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 200);
}

/* The directory has never been listed. */
static void so_it_is_for_a_name_that_was_asked_for(void **state ATTR_UNUSED)
{
	uint64_t stats;

	fake_ufs_put(f.bucket, "a/x", 100);
	assert_int_equal(mount_synced("5m"), 0);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	stats = n_stats();
	sim_run(f.loop, 290000);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(n_stats(), stats);
	fake_ufs_put(f.bucket, "a/x", 200);
	sim_run(f.loop, 11000);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 200);
	assert_int_equal(n_stats(), stats + 1);
}

static void while_the_storage_is_away_what_is_known_is_served(
	void **state ATTR_UNUSED)
{
	uint64_t start;

	fake_ufs_put(f.bucket, "a/x", 100);
	assert_int_equal(mount_synced("0"), 0);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(list("/data/a"), 0);
	fake_ufs_hold(f.bucket, true);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	start = loop_now_ms(f.loop);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(f.n, 1);
	assert_in_range(loop_now_ms(f.loop) - start, 0, 100);
	fake_ufs_put(f.bucket, "a/x", 200);
	fake_ufs_hold(f.bucket, false);
	sim_run(f.loop, 5000);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 200);
}

static void a_wrong_value_is_one_clear_sentence(void **state ATTR_UNUSED)
{
	const struct mount_option other = {
		.key = str("acached.sync.intervall"), .value = str("5m")
	};

	assert_int_equal(mount_synced("5"), -EINVAL);
	assert_string_equal(f.text, "acached.sync.interval=5: expected never, "
				    "0 or a duration such as 5m");
	assert_int_equal(mount_synced("-5m"), -EINVAL);
	assert_int_equal(mount_synced(""), -EINVAL);
	assert_int_equal(mount_synced("99999999999999999999d"), -EINVAL);
	assert_int_equal(mount_with("/data", URI, &other, 1), -EINVAL);
	assert_string_equal(f.text,
			    "unknown option acached.sync.intervall: the valid "
			    "options are acached.sync.interval, "
			    "acached.writable and acached.write-type");
	assert_int_equal(stat_path("/data", false), -ENOENT);
}

static void on_change(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		f.flag = ((const struct list_reply *)reply)->change != 0;
}

/* Whether a mountpoint may cache the directory's names until they change. */
static bool may_be_kept(const char *path)
{
	const struct list_request req = { .path = bytes(path), .known = true };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &req,
		 on_change);
	assert_int_equal(await(), 0);
	return f.flag;
}

static void names_are_kept_where_they_stay_young(void **state ATTR_UNUSED)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	fake_ufs_put(f.bucket, "b/x", 1);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(stat_path("/data/b/x", false), 0);
	assert_true(may_be_kept("/data/a"));
	assert_true(may_be_kept("/data/b"));
	assert_int_equal(mount_synced("0"), 0);
	assert_false(may_be_kept("/data/a"));
	assert_true(may_be_kept("/"));
	assert_int_equal(mount_synced("1m"), 0);
	sim_run(f.loop, 1000);
	assert_true(may_be_kept("/data/a"));
	assert_false(may_be_kept("/data/b"));
	/* The background sync can no longer keep the names fresh. */
	fake_ufs_hold(f.bucket, true);
	sim_run(f.loop, 61000);
	assert_false(may_be_kept("/data/a"));
	assert_false(may_be_kept("/"));
	fake_ufs_hold(f.bucket, false);
	sim_run(f.loop, 1000);
	assert_true(may_be_kept("/data/a"));
}

/* Mounting the same URI again only changes the options. */
static void it_changes_with_the_mount(void **state ATTR_UNUSED)
{
	fake_ufs_put(f.bucket, "a/x", 100);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	fake_ufs_put(f.bucket, "a/x", 200);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 100);
	assert_int_equal(mount_synced("0"), 0);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 200);
}

static void on_mounts(struct rpc_pending *p, int code, const void *reply)
{
	const struct mounts_reply *r = reply;

	end(p, code);
	if (!code)
		f.n = r->mounts.at[0].options.n;
}

static size_t options_told(bool keys)
{
	const struct mounts_request req = { .keys = keys };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(mounts), &f.pending, &req,
		 on_mounts);
	assert_int_equal(await(), 0);
	return f.n;
}

static void who_opens_the_storage_is_not_told_of_it(void **state ATTR_UNUSED)
{
	assert_int_equal(mount_synced("5m"), 0);
	assert_int_equal(options_told(false), 1);
	assert_int_equal(options_told(true), 0);
}

TEST_MAIN(TEST_WITH(without_it_nothing_is_looked_at_again),
	  TEST_WITH(with_0_each_use_asks),
	  TEST_WITH(a_time_is_how_old_it_may_be),
	  TEST_WITH(so_it_is_for_a_name_that_was_asked_for),
	  TEST_WITH(while_the_storage_is_away_what_is_known_is_served),
	  TEST_WITH(a_wrong_value_is_one_clear_sentence),
	  TEST_WITH(names_are_kept_where_they_stay_young),
	  TEST_WITH(it_changes_with_the_mount),
	  TEST_WITH(who_opens_the_storage_is_not_told_of_it))
