/*
 * Tests the mount option acached.sync.interval, which limits the age of cached
 * metadata when it is used.
 */

#include "master_fixture.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "master/metadata/loader.h"

static int mount_synced(const char *interval)
{
	const struct mount_option o = {
		.key = str("acached.sync.interval"),
		.value = str(interval),
	};

	return mount_with("/data", URI, &o, 1);
}

static void never_disables_revalidation(void **)
{
	fake_ufs_put(f.bucket, "a/x", 100);
	assert_int_equal(mount_synced("never"), 0);
	assert_int_equal(list("/data/a"), 0);
	fake_ufs_put(f.bucket, "a/x", 200);
	sim_run(f.loop, 3600000);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(f.length, 100);
}

static void zero_revalidates_on_every_use(void **)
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

static void the_interval_limits_the_age_of_a_listing(void **)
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
static void the_interval_limits_the_age_of_a_lookup(void **)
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

static void stale_metadata_is_served_while_the_storage_is_unreachable(void **)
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

static void an_invalid_option_gets_a_clear_message(void **)
{
	const struct mount_option other = {
		.key = str("acached.sync.intervall"), .value = str("5m")
	};

	assert_int_equal(mount_synced("5"), -EINVAL);
	assert_string_equal(f.text,
			    "acached.sync.interval=5: expected auto, never, "
			    "0 or a duration such as 5m");
	assert_int_equal(mount_synced("-5m"), -EINVAL);
	assert_int_equal(mount_synced(""), -EINVAL);
	assert_int_equal(mount_synced("99999999999999999999d"), -EINVAL);
	assert_int_equal(mount_with("/data", URI, &other, 1), -EINVAL);
	assert_string_equal(f.text,
			    "unknown option acached.sync.intervall: the valid "
			    "options are acached.sync.interval, "
			    "acached.background-requests, "
			    "acached.dir-mode, acached.file-mode, "
			    "acached.last-upload-wins, "
			    "acached.links-and-dirs, acached.preload, "
			    "acached.read-bandwidth, "
			    "acached.reads-per-second, "
			    "acached.recover, acached.root, acached.step-wait, "
			    "acached.writers, "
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
static bool is_cacheable(const char *path)
{
	const struct list_request req = { .path = bytes(path), .known = true };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &req,
		 on_change);
	assert_int_equal(await(), 0);
	return f.flag;
}

static void names_are_cacheable_only_while_they_stay_fresh(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	fake_ufs_put(f.bucket, "b/x", 1);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(stat_path("/data/b/x", false), 0);
	assert_true(is_cacheable("/data/a"));
	assert_true(is_cacheable("/data/b"));
	assert_int_equal(mount_synced("0"), 0);
	assert_false(is_cacheable("/data/a"));
	assert_true(is_cacheable("/"));
	assert_int_equal(mount_synced("1m"), 0);
	sim_run(f.loop, 1000);
	assert_true(is_cacheable("/data/a"));
	assert_false(is_cacheable("/data/b"));
	/* The background sync can no longer keep the names fresh. */
	fake_ufs_hold(f.bucket, true);
	sim_run(f.loop, 61000);
	assert_false(is_cacheable("/data/a"));
	assert_false(is_cacheable("/"));
	fake_ufs_hold(f.bucket, false);
	sim_run(f.loop, 1000);
	assert_true(is_cacheable("/data/a"));
}

/* Mounting the same URI again only changes the options. */
static void remounting_changes_the_interval(void **)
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

static size_t count_options(bool keys)
{
	const struct mounts_request req = { .keys = keys };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(mounts), &f.pending, &req,
		 on_mounts);
	assert_int_equal(await(), 0);
	return f.n;
}

static void storage_drivers_do_not_get_the_option(void **)
{
	assert_int_equal(mount_synced("5m"), 0);
	assert_int_equal(count_options(false), 1);
	assert_int_equal(count_options(true), 0);
}

static struct inode_view directory_in(uint64_t parent)
{
	return (struct inode_view){ .parent = parent,
				    .name = { "d", 1 },
				    .mode = S_IFDIR };
}

static void note_lookup(struct loader *l, uint64_t parent)
{
	freshness_note(l, negative_hash(parent, "d", 1), 0);
}

/* Every second directory is looked up again after its expiry. */
static void the_bound_on_expiries_hides_none(void **)
{
	enum { N = 300000 };
	static struct loader l;
	unsigned needless = 0;
	struct inode_view v;

	freshness_init(&l.fresh);
	for (uint64_t i = 1; i <= N; i++) {
		v = directory_in(i);
		freshness_expire(&l, &v);
		assert_true(freshness_is_expired(&l, &v));
		if (i % 2 == 0) {
			note_lookup(&l, i);
			assert_false(freshness_is_expired(&l, &v));
		}
	}
	assert_in_range(l.fresh.renewed.used, 1, 65536);
	for (uint64_t i = 1; i <= N; i += 2) {
		v = directory_in(i);
		assert_true(freshness_is_expired(&l, &v));
		v = directory_in(N + i);
		needless += freshness_is_expired(&l, &v);
	}
	assert_in_range(needless, 0, N / 50);
	v = directory_in(N);
	freshness_expire(&l, &v);
	assert_true(freshness_is_expired(&l, &v));
	freshness_close(&l.fresh);
}

TEST_MAIN(TEST_WITH(never_disables_revalidation),
	  TEST_WITH(zero_revalidates_on_every_use),
	  TEST_WITH(the_interval_limits_the_age_of_a_listing),
	  TEST_WITH(the_interval_limits_the_age_of_a_lookup),
	  TEST_WITH(stale_metadata_is_served_while_the_storage_is_unreachable),
	  TEST_WITH(an_invalid_option_gets_a_clear_message),
	  TEST_WITH(names_are_cacheable_only_while_they_stay_fresh),
	  TEST_WITH(the_bound_on_expiries_hides_none),
	  TEST_WITH(remounting_changes_the_interval),
	  TEST_WITH(storage_drivers_do_not_get_the_option))
