/* Tests the calls that change namespace entries which exist only in the cache.
 */

#include "master_fixture.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

static struct path_at at(const char *path)
{
	return (struct path_at){ 1, bytes(path) };
}

static void on_create(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		keep_attr(&((const struct create_reply *)reply)->attr);
}

static int create(const char *path, uint32_t mode)
{
	const struct create_request req = {
		.origin = { 9, ++f.sequence },
		.at = at(path),
		.mode = mode,
		.uid = 5,
		.gid = 6,
	};

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(create), &f.pending, &req,
		 on_create);
	return await();
}

static void on_rename(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		f.id = ((const struct rename_reply *)reply)->id;
}

static int move(const char *from, const char *to)
{
	const struct rename_request req = {
		.origin = { 9, ++f.sequence },
		.from = at(from),
		.to = at(to),
	};

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req,
		 on_rename);
	return await();
}

static void on_remove(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static int take(const char *path, enum remove_what what)
{
	const struct remove_request req = {
		.origin = { 9, ++f.sequence },
		.at = at(path),
		.what = what,
	};

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(remove), &f.pending, &req,
		 on_remove);
	return await();
}

static void on_set_attr(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		keep_attr(&((const struct set_attr_reply *)reply)->attr);
}

static int set_mode(const char *path, uint32_t mode)
{
	const struct set_attr_request req = {
		.origin = { 9, ++f.sequence },
		.at = at(path),
		.given = GIVEN_MODE,
		.mode = mode,
	};

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(set_attr), &f.pending, &req,
		 on_set_attr);
	return await();
}

static void an_entry_is_made_moved_changed_and_removed(void **)
{
	uint64_t id;

	assert_int_equal(create("/d", S_IFDIR | 0755), 0);
	assert_int_equal(create("/d/f", S_IFREG | 0644), 0);
	assert_int_equal(f.mode, S_IFREG | 0644);
	id = f.id;
	assert_int_equal(create("/d/f", S_IFREG | 0644), -EEXIST);
	assert_int_equal(set_mode("/d/f", 0600), 0);
	assert_int_equal(f.id, id);
	assert_int_equal(f.mode, S_IFREG | 0600);
	assert_int_equal(move("/d/f", "/g"), 0);
	assert_int_equal(f.id, id);
	assert_int_equal(list("/"), 0);
	assert_int_equal(f.n, 2);
	assert_string_equal(f.names[1], "g");
	assert_int_equal(take("/d", REMOVE_FILE), -EISDIR);
	assert_int_equal(take("/d", REMOVE_ALL), 0);
	assert_int_equal(stat_path("/d", false), -ENOENT);
	assert_int_equal(take("/g", REMOVE_FILE), 0);
	assert_int_equal(getattr(id), -ESTALE);
}

static void a_read_only_mount_rejects_changes(void **)
{
	fake_ufs_put(f.bucket, "x", 1);
	assert_int_equal(mount("/m"), 0);
	assert_int_equal(create("/m/new", S_IFREG | 0644), -EROFS);
	assert_non_null(strstr(f.text, "is on a read-only mount"));
	assert_int_equal(take("/m/x", REMOVE_ALL), -EROFS);
	assert_int_equal(move("/m/x", "/x"), -EROFS);
	assert_int_equal(set_mode("/m", 0700), -EROFS);
	assert_int_equal(take("/", REMOVE_ALL), -EBUSY);
}

static void entries_outlive_a_crash(void **)
{
	assert_int_equal(create("/d", S_IFDIR | 0755), 0);
	assert_int_equal(create("/d/f", S_IFREG | 0644), 0);
	assert_int_equal(move("/d", "/e"), 0);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	assert_int_equal(stat_path("/e/f", false), 0);
	assert_int_equal(f.mode, S_IFREG | 0644);
	assert_int_equal(stat_path("/d", false), -ENOENT);
}

static uint64_t n_inodes(void)
{
	struct namespace_totals totals;

	namespace_totals(master_namespace(f.master.master), &totals);
	return totals.inodes;
}

static void a_large_tree_is_freed_after_the_reply(void **)
{
	const struct unmount_request req = { { 9, 1000000 }, str("/m"), false };

	put_many(9000);
	assert_int_equal(mount("/m"), 0);
	assert_int_equal(list("/m/a"), 0);
	assert_int_equal(n_inodes(), 9003);
	sim_disk_delay(f.master.disk, 5);
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(unmount), &f.pending, &req,
		 on_remove);
	while (!f.calls)
		sim_run(f.loop, 1);
	assert_int_equal(f.code, 0);
	assert_in_range(n_inodes(), 2, 8003);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	assert_int_equal(n_inodes(), 1);
	assert_int_equal(stat_path("/m", false), -ENOENT);
	namespace_check(master_namespace(f.master.master));
}

TEST_MAIN(TEST_WITH(a_large_tree_is_freed_after_the_reply),
	  TEST_WITH(an_entry_is_made_moved_changed_and_removed),
	  TEST_WITH(a_read_only_mount_rejects_changes),
	  TEST_WITH(entries_outlive_a_crash))
