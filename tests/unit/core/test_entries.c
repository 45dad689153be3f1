/*
 * Tests creating, renaming, removing and changing entries outside all mounts,
 * which exist only in the cache.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/tree.h"

/* Record initializers list only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

static struct tree t;

static int setup(void **)
{
	tree_open(&t, TREE_ARENA);
	return 0;
}

static int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static struct path_at at(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, { path, strlen(path) } };
}

static struct inode_view get(const char *path)
{
	struct inode_view v;

	assert_int_equal(namespace_get(t.ns, tree_id(&t, path), &v), 0);
	return v;
}

static void create(const char *path, uint32_t mode, bool parents, int want)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { at(path), mode, 7, 8, parents },
	};

	tree_apply(&t, &r, want);
	if (!want)
		assert_int_equal(t.res.id, tree_id(&t, path));
}

static void make_dir(const char *path, int want)
{
	create(path, S_IFDIR | 0750, false, want);
}

static void make_file(const char *path, int want)
{
	create(path, S_IFREG | 0640, false, want);
}

static void rename_how(const char *from, const char *to, bool into, bool keep,
		       int want)
{
	struct journal_record r = {
		.type = JOURNAL_rename,
		.rename = { at(from), at(to), into, keep },
	};

	tree_apply(&t, &r, want);
}

static void move(const char *from, const char *to, int want)
{
	rename_how(from, to, false, false, want);
}

static void take(const char *path, enum remove_what what, int want)
{
	struct journal_record r = {
		.type = JOURNAL_remove,
		.remove = { at(path), what },
	};

	tree_apply(&t, &r, want);
}

static void directories_and_empty_files_are_made(void **)
{
	struct inode_view v;

	t.now_ms = 5000;
	make_dir("/d", 0);
	v = get("/d");
	make_file("/d/f", 0);
	assert_int_equal(v.mode, S_IFDIR | 0750);
	assert_int_equal(v.uid, 7);
	assert_int_equal(v.gid, 8);
	assert_int_equal(v.mtime_ns, UINT64_C(5000000000));
	assert_int_equal(v.mount, 0);
	assert_true(get("/d").mtime_ns > v.mtime_ns);
	v = get("/d/f");
	assert_int_equal(v.mode, S_IFREG | 0640);
	assert_int_equal(v.length, 0);
	assert_string_equal(tree_names(&t, "/d"), "f ");
	make_dir("/d", -EEXIST);
	make_file("/d", -EEXIST);
	make_file("/d/f", -EEXIST);
	make_file("/d/f/x", -ENOTDIR);
	make_file("/none/x", -ENOENT);
	make_dir("/d/..", -EINVAL);
	create("/link", S_IFLNK | 0777, false, -EINVAL);
}

static void parents_are_made_if_asked_for(void **)
{
	create("/a/b//c/", S_IFDIR | 0700, true, 0);
	assert_int_equal(get("/a/b").mode, S_IFDIR | 0700);
	create("/a/b/c", S_IFDIR | 0700, true, 0);
	create("/x/y/file", S_IFREG | 0644, true, 0);
	assert_int_equal(get("/x/y").mode, S_IFDIR | 0755);
	create("/x/y/file", S_IFREG | 0644, true, -EEXIST);
	create("/x/y/file", S_IFDIR | 0755, true, -EEXIST);
	create("/x/y/file/z", S_IFDIR | 0755, true, -ENOTDIR);
	assert_string_equal(tree_names(&t, "/"), "a/ x/ ");
}

static void a_path_may_begin_in_any_directory(void **)
{
	struct journal_record r = { .type = JOURNAL_create };

	make_dir("/d", 0);
	r.create.at = (struct path_at){ tree_id(&t, "/d"), { "f", 1 } };
	r.create.mode = S_IFREG;
	tree_apply(&t, &r, 0);
	assert_int_equal(t.res.id, tree_id(&t, "/d/f"));
	r.create.at.dir = t.res.id;
	tree_apply(&t, &r, -ENOTDIR);
	r.create.at.dir += UINT64_C(1) << 32;
	tree_apply(&t, &r, -ENOENT);
	take("/d", REMOVE_ALL, 0);
	r.create.at.dir = t.res.id;
	tree_apply(&t, &r, -ESTALE);
}

static void a_renamed_entry_keeps_its_id(void **)
{
	uint64_t dir, file;

	create("/a/b", S_IFDIR | 0755, true, 0);
	make_file("/a/b/f", 0);
	make_dir("/c", 0);
	dir = tree_id(&t, "/a/b");
	file = tree_id(&t, "/a/b/f");
	t.now_ms = 9000;
	move("/a/b", "/c/longer name", 0);
	assert_int_equal(t.res.id, dir);
	assert_int_equal(t.res.n_stale, 0);
	assert_int_equal(tree_id(&t, "/c/longer name"), dir);
	assert_int_equal(tree_id(&t, "/c/longer name/f"), file);
	assert_int_equal(tree_id(&t, "/a/b"), 0);
	assert_int_equal(get("/a").mtime_ns, UINT64_C(9000000000));
	assert_int_equal(get("/c").mtime_ns, UINT64_C(9000000000));
	move("/a/b", "/x", -ENOENT);
	move("/c", "/none/c", -ENOENT);
	move("/c", "/c/longer name/c", -EINVAL);
	move("/c", "/c/c", -EINVAL);
	move("/c", "/c", 0);
	move("/", "/c/root", -EBUSY);
}

static void a_rename_replaces_what_rename_replaces(void **)
{
	uint64_t old;

	make_file("/f", 0);
	make_file("/g", 0);
	make_dir("/d", 0);
	make_dir("/e", 0);
	make_file("/e/x", 0);
	old = tree_id(&t, "/g");
	rename_how("/f", "/g", false, true, -EEXIST);
	move("/f", "/g", 0);
	assert_true(tree_stale(&t, old));
	move("/g", "/d", -EISDIR);
	move("/d", "/g", -ENOTDIR);
	move("/d", "/e", -ENOTEMPTY);
	move("/e", "/d", 0);
	assert_string_equal(tree_names(&t, "/"), "d/ g ");
	assert_string_equal(tree_names(&t, "/d"), "x ");
}

static void a_rename_can_move_into_a_directory(void **)
{
	make_dir("/d", 0);
	make_file("/f", 0);
	rename_how("/f", "/d", true, true, 0);
	assert_string_equal(tree_names(&t, "/d"), "f ");
	make_file("/f", 0);
	rename_how("/f", "/d", true, true, -EEXIST);
	rename_how("/f", "/g", true, true, 0);
	rename_how("/d", "/d", true, true, -EINVAL);
	assert_string_equal(tree_names(&t, "/"), "d/ g ");
}

static void removed_entries_are_gone(void **)
{
	uint64_t file;

	create("/d/e", S_IFDIR | 0755, true, 0);
	make_file("/d/e/f", 0);
	file = t.res.id;
	take("/d", REMOVE_FILE, -EISDIR);
	take("/d", REMOVE_DIRECTORY, -ENOTEMPTY);
	take("/d/e/f", REMOVE_DIRECTORY, -ENOTDIR);
	take("/none", REMOVE_ALL, -ENOENT);
	take("/", REMOVE_ALL, -EBUSY);
	take("/d", REMOVE_ALL, 0);
	assert_true(tree_stale(&t, file));
	assert_string_equal(tree_names(&t, "/"), "");
	make_dir("/d", 0);
	take("/d", REMOVE_DIRECTORY, 0);
	make_file("/f", 0);
	take("/f", REMOVE_FILE, 0);
	assert_string_equal(tree_names(&t, "/"), "");
}

static void a_listing_resumes_after_a_vanished_name(void **)
{
	struct inode_view v;

	make_file("/a", 0);
	make_file("/b", 0);
	make_file("/c", 0);
	move("/a", "/z", 0);
	assert_int_equal(namespace_next_name(t.ns, NAMESPACE_ROOT, "a", 1, &v),
			 0);
	assert_memory_equal(v.name.ptr, "b", v.name.len);
	assert_int_equal(namespace_next(t.ns, NAMESPACE_ROOT, v.id, &v), 0);
	assert_memory_equal(v.name.ptr, "c", v.name.len);
	assert_int_equal(namespace_next_name(t.ns, NAMESPACE_ROOT, "z", 1, &v),
			 -ENOENT);
}

static void attributes_are_set_one_by_one(void **)
{
	struct journal_record r = {
		.type = JOURNAL_set_attr,
		.set_attr = { at("/f"), GIVEN_MODE, 0600, 1, 2, 3 },
	};
	struct inode_view v;

	make_file("/f", 0);
	tree_apply(&t, &r, 0);
	v = get("/f");
	assert_int_equal(v.mode, S_IFREG | 0600);
	assert_int_equal(v.uid, 7);
	r.set_attr.given = GIVEN_UID | GIVEN_GID | GIVEN_TIME;
	r.set_attr.at = (struct path_at){ v.id, { NULL, 0 } };
	tree_apply(&t, &r, 0);
	v = get("/f");
	assert_int_equal(v.mode, S_IFREG | 0600);
	assert_int_equal(v.uid, 1);
	assert_int_equal(v.gid, 2);
	assert_int_equal(v.mtime_ns, 3);
	r.set_attr.at = at("/none");
	tree_apply(&t, &r, -ENOENT);
}

static void read_only_mounts_cannot_be_changed(void **)
{
	struct journal_record r = {
		.type = JOURNAL_set_attr,
		.set_attr = { .at = at("/a/m"), .given = GIVEN_MODE },
	};

	tree_mount(&t, "/a/m", "s3://x", 0);
	tree_learn(&t, "/a/m", true, true, 0, "f", "d/");
	make_file("/f", 0);
	make_file("/a/m/new", -EROFS);
	make_dir("/a/m", -EEXIST);
	create("/a/m", S_IFDIR | 0755, true, 0);
	create("/a/m/d", S_IFDIR | 0755, true, -EROFS);
	move("/f", "/a/m/f", -EROFS);
	rename_how("/f", "/a/m", true, true, -EROFS);
	move("/a/m/f", "/g", -EROFS);
	move("/a/m", "/g", -EROFS);
	take("/a/m/f", REMOVE_ALL, -EROFS);
	take("/a/m", REMOVE_ALL, -EROFS);
	tree_apply(&t, &r, -EROFS);
	r.set_attr.at = at("/a/m/f");
	tree_apply(&t, &r, -EROFS);
	/* The ancestors of a mount point cannot be moved or removed. */
	take("/a", REMOVE_ALL, -EBUSY);
	move("/a", "/b", -EBUSY);
	make_file("/a/f", 0);
	r.set_attr.at = at("/a");
	tree_apply(&t, &r, 0);
	tree_unmount(&t, "/a/m", 0);
	assert_string_equal(tree_names(&t, "/a"), "f ");
}

static void a_mount_leaves_the_directory_that_it_was_given(void **)
{
	uint64_t id;

	make_dir("/d", 0);
	id = t.res.id;
	tree_mount(&t, "/d", "s3://x", 0);
	tree_learn(&t, "/d", true, true, 0, "f");
	tree_mount(&t, "/made/m", "s3://y", 0);
	tree_unmount(&t, "/d", 0);
	tree_unmount(&t, "/made/m", 0);
	assert_string_equal(tree_names(&t, "/"), "d/ ");
	assert_string_equal(tree_names(&t, "/d"), "");
	assert_int_equal(get("/d").id, id);
	assert_int_equal(get("/d").mount, 0);
	make_file("/d/f", 0);
}

static void a_retry_changes_nothing(void **)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { at("/f"), S_IFREG | 0644, 0, 0, false },
	};
	uint64_t id;

	t.client = 5;
	t.sequence = 1;
	tree_apply(&t, &r, 0);
	id = t.res.id;
	t.sequence = 2;
	move("/f", "/g", 0);
	t.sequence = 1;
	tree_apply(&t, &r, 0);
	assert_int_equal(t.res.id, id);
	assert_string_equal(tree_names(&t, "/"), "g ");
}

TEST_MAIN(TEST_WITH(directories_and_empty_files_are_made),
	  TEST_WITH(parents_are_made_if_asked_for),
	  TEST_WITH(a_path_may_begin_in_any_directory),
	  TEST_WITH(a_renamed_entry_keeps_its_id),
	  TEST_WITH(a_rename_replaces_what_rename_replaces),
	  TEST_WITH(a_rename_can_move_into_a_directory),
	  TEST_WITH(removed_entries_are_gone),
	  TEST_WITH(a_listing_resumes_after_a_vanished_name),
	  TEST_WITH(attributes_are_set_one_by_one),
	  TEST_WITH(read_only_mounts_cannot_be_changed),
	  TEST_WITH(a_mount_leaves_the_directory_that_it_was_given),
	  TEST_WITH(a_retry_changes_nothing))
