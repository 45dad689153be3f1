/* Tests how the master revalidates the keys named in S3 event notifications. */

#include "master_fixture.h"

#include <errno.h>
#include <string.h>

static void on_look_at(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		f.n = ((const struct look_at_reply *)reply)->asked;
}

static int look_at_in(const char *bucket, const char *name)
{
	const schema_bytes keys[] = { bytes(name) };
	const struct look_at_request req = { str(bucket), { keys, 1 }, true };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(look_at), &f.pending, &req,
		 on_look_at);
	return await();
}

static int look_at(const char *name)
{
	return look_at_in("bucket", name);
}

static size_t n_known(const char *path)
{
	const struct list_request req = { .path = bytes(path), .known = true };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &req, on_list);
	return await() ? 0 : f.n;
}

static void an_event_revalidates_its_key(void **)
{
	uint64_t id;

	fake_ufs_put(f.bucket, "a/x", 1);
	fake_ufs_put(f.bucket, "a/y", 1);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	id = f.ids[0];
	fake_ufs_put(f.bucket, "a/x", 2);
	fake_ufs_put(f.bucket, "a/new", 3);
	fake_ufs_remove(f.bucket, "a/y");
	assert_int_equal(look_at("a/x"), 0);
	assert_int_equal(f.n, 1);
	assert_int_equal(getattr(id), -ESTALE);
	assert_int_equal(look_at("a/new"), 0);
	assert_int_equal(look_at("a/y"), 0);
	assert_int_equal(n_known("/data/a"), 2);
	assert_string_equal(f.names[0], "new");
	/* An event for a name that the storage does not have adds nothing. */
	assert_int_equal(look_at("a/none"), 0);
	assert_int_equal(n_known("/data/a"), 2);
}

static void an_event_for_an_uncached_path_is_ignored(void **)
{
	uint64_t stats;

	fake_ufs_put(f.bucket, "a/x", 1);
	fake_ufs_put(f.bucket, "b/c/d", 1);
	assert_int_equal(mount("/data"), 0);
	stats = n_stats();
	assert_int_equal(look_at("a/x"), 0);
	assert_int_equal(f.n, 0);
	assert_int_equal(stat_path("/data/a/x", false), 0);
	assert_int_equal(look_at("b/c/d"), 0);
	assert_int_equal(look_at_in("other", "a/x"), 0);
	assert_int_equal(look_at_in("buck", "a/x"), 0);
	assert_int_equal(look_at_in("", "a/x"), 0);
	assert_int_equal(f.n, 0);
	assert_int_equal(n_stats(), stats + 2); /* by stat_path() */
}

static void an_event_clears_a_negative_entry(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(stat_path("/data/a/y", false), -ENOENT);
	fake_ufs_put(f.bucket, "a/y", 1);
	assert_int_equal(stat_path("/data/a/y", false), -ENOENT);
	assert_int_equal(look_at("a/y"), 0);
	assert_int_equal(stat_path("/data/a/y", false), 0);
}

static void directories_come_and_go_with_their_files(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data"), 0);
	fake_ufs_put(f.bucket, "b/c/d", 1);
	assert_int_equal(look_at("b/c/d"), 0);
	assert_int_equal(n_known("/data"), 2);
	assert_int_equal(list("/data/b"), 0);
	assert_int_equal(list("/data/b/c"), 0);
	assert_int_equal(f.n, 1);
	fake_ufs_remove(f.bucket, "b/c/d");
	assert_int_equal(look_at("b/c/d"), 0);
	assert_int_equal(n_known("/data"), 1);
	assert_string_equal(f.names[0], "a");
	/* The same for a directory that has never been listed. */
	fake_ufs_put(f.bucket, "b/c/d", 1);
	assert_int_equal(look_at("b/c/d"), 0);
	assert_int_equal(n_known("/data"), 2);
	fake_ufs_remove(f.bucket, "b/c/d");
	assert_int_equal(look_at("b/c/d"), 0);
	assert_int_equal(n_known("/data"), 1);
}

static void keys_outside_the_mounted_prefix_are_ignored(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(look_at("/a/x"), 0);
	assert_int_equal(look_at("a/../a/x"), 0);
	assert_int_equal(look_at("."), 0);
	assert_int_equal(look_at("/"), 0);
	assert_int_equal(f.n, 0);
	assert_int_equal(look_at("a/x/below"), 0);
	assert_int_equal(f.n, 1);
}

static void an_unreachable_storage_is_an_error(void **)
{
	fake_ufs_put(f.bucket, "a/x", 1);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data/a"), 0);
	fake_ufs_fail(f.bucket, 0, 1, -EIO);
	assert_int_equal(look_at("a/x"), -EIO);
	assert_int_equal(look_at("a/x"), 0);
}

TEST_MAIN(TEST_WITH(an_event_revalidates_its_key),
	  TEST_WITH(an_event_for_an_uncached_path_is_ignored),
	  TEST_WITH(an_event_clears_a_negative_entry),
	  TEST_WITH(directories_come_and_go_with_their_files),
	  TEST_WITH(keys_outside_the_mounted_prefix_are_ignored),
	  TEST_WITH(an_unreachable_storage_is_an_error))
