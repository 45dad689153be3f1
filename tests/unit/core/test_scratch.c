/* Scratch entries on a read-only mount (core/namespace/changes/scratch.h). */

#include "writing_fixture.h"

#include "core/namespace/changes/scratch.h"

static void mount_scratch(int want)
{
	const struct mount_option o = {
		.key = { SCRATCH_OPTION, strlen(SCRATCH_OPTION) },
		.value = { "true", 4 },
	};

	APPLY(want, mount, .path = { "/s", 2 }, .uri = { "x://", 4 },
	      .options = { &o, 1 });
}

/* Beside the writable /m, /s has the file f and the empty directory d. */
static int setup_scratch(void **state)
{
	setup(state);
	mount_scratch(0);
	tree_learn(&t, "/s", true, true, 0, "f=1", "d/");
	tree_learn(&t, "/s/d", true, true, 0, NULL);
	return 0;
}

static void no_record_creates_a_persist_operation(void **)
{
	uint64_t ino;

	create("/s/d/n", S_IFDIR | 0755, 0);
	write_file("/s/d/n/x", 5);
	APPLY(0, link, at("/s/d/n/x"), at("/s/y"), WRITE_THROUGH);
	move("/s/d/n", "/s/n", 0);
	APPLY(0, rename, at("/s/n"), at("/s/y"), .exchange = true);
	create("/s/link", S_IFLNK | 0777, 0);
	create("/s/pipe", S_IFIFO | 0600, 0);
	move("/s/link", "/s/pipe", 0);
	remove_entry("/s/pipe", REMOVE_FILE, 0);
	ino = get("/s/y/x").ino;
	APPLY(0, persist, .wanted = { &ino, 1 }, .claimed = { &ino, 1 });
	claim_all();
	namespace_check(t.ns);
	remove_entry("/s/y", REMOVE_ALL, 0);
	assert_int_equal(get("/s/n").length, 5);
	assert_int_equal(persist_ops_totals(t.ns).made, 0);
}

static void stored_entries_and_other_mounts_are_safe(void **)
{
	write_file("/s/x", 5);
	create("/s/n", S_IFDIR | 0755, 0);
	create("/s/f", S_IFREG | 0644, -EEXIST);
	commit_as("/s/f", 1, WRITE_ASYNC_THROUGH, -EROFS);
	move("/s/x", "/s/f", -EROFS);
	move("/s/f", "/s/n/f", -EROFS);
	APPLY(-EROFS, rename, at("/s/x"), at("/s/f"), .exchange = true);
	APPLY(-EROFS, link, at("/s/f"), at("/s/n/f"));
	remove_entry("/s/d", REMOVE_ALL, -EROFS);
	move("/s/x", "/m/x", -EXDEV);
	move("/s/x", "/x", -EXDEV);
	move("/m/f", "/s/n/f", -EXDEV);
	APPLY(-EXDEV, link, at("/s/x"), at("/m/x"));
	mount_at("/s", true, -EROFS);
	mount_at("/s", false, -EROFS);
	mount_at("/s/n", true, -EROFS);
	mount_at("/s/n/below", true, -EROFS);
	mount_scratch(0);
}

static void listings_keep_them(void **)
{
	write_file("/s/d/x", 5);
	create("/s/n", S_IFDIR | 0755, 0);
	create("/s/empty", S_IFREG | 0644, 0);
	tree_learn(&t, "/s", true, true, 0, "empty=1:9", "n/");
	tree_forget(&t, "/s", "n", 0);
	assert_string_equal(tree_names(&t, "/s"), "d/ empty n/ ");
	assert_true(flags_are_scratch(get("/s/n").flags));
	assert_int_equal(get("/s/empty").length, 0);
	assert_int_equal(get("/s/d/x").length, 5);
}

static void a_reset_removes_only_them(void **)
{
	char path[32];

	write_file("/s/d/x", 5);
	write_file("/m/saved", 7);
	mount_at("/s/inner", true, 0);
	write_file("/s/inner/saved", 7);
	create("/s/n", S_IFDIR | 0755, 0);
	for (int i = 0; i < 2 * RECLAIM_AT_ONCE; i++) {
		snprintf(path, sizeof(path), "/s/n/%d", i);
		write_file(path, 1);
	}
	assert_int_equal(scratch_count(t.ns).files, 2 * RECLAIM_AT_ONCE + 1);
	assert_int_equal(scratch_count(t.ns).bytes, 2 * RECLAIM_AT_ONCE + 5);
	remove_entry("/s/n", REMOVE_ALL, 0);
	APPLY(0, reset, RESET_SCRATCH);
	assert_string_equal(tree_names(&t, "/s"), "d/ f inner/ ");
	assert_string_equal(tree_names(&t, "/s/d"), "");
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).files, 2);
	persist_all();
	APPLY(0, reset, RESET_ENTRIES);
	mount_at("/s", true, 0);
}

#define SCRATCH_TEST(name) \
	cmocka_unit_test_setup_teardown(name, setup_scratch, teardown)

TEST_MAIN(SCRATCH_TEST(no_record_creates_a_persist_operation),
	  SCRATCH_TEST(stored_entries_and_other_mounts_are_safe),
	  SCRATCH_TEST(listings_keep_them),
	  SCRATCH_TEST(a_reset_removes_only_them))
