/* Tests which renames concern a walk, and walks of a subtree that changes. */

#include "core/namespace/tree/rename_log.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/tree/subtree.h"
#include "lib/test.h"
#include "lib/tree.h"

static struct tree t;

static struct path_at at(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, { path, strlen(path) } };
}

static void create(const char *path, uint32_t type)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { .at = at(path),
			    .mode = type | 0755,
			    .writing = type == S_IFREG },
	};

	tree_apply(&t, &r, 0);
}

static void move(const char *from, const char *to)
{
	struct journal_record r = {
		.type = JOURNAL_rename,
		.rename = { .from = at(from), .to = at(to) },
	};

	tree_apply(&t, &r, 0);
}

static int setup(void **)
{
	tree_open(&t, TREE_ARENA);
	create("/other", S_IFREG);
	create("/t", S_IFDIR);
	create("/t/b", S_IFREG);
	create("/t/c", S_IFREG);
	create("/t/d", S_IFDIR);
	create("/t/d/f", S_IFREG);
	return 0;
}

static int teardown(void **)
{
	tree_close(&t);
	return 0;
}

static void on_renamed(void *count, uint64_t)
{
	++*(int *)count;
}

static int renames_in_tree(struct rename_cursor c)
{
	int count = 0, rv;

	do
		rv = rename_log_read(t.ns, &c, tree_id(&t, "/t"), 1, on_renamed,
				     &count);
	while (rv == 1);
	return rv ? rv : count;
}

static void overwrite_the_log(void)
{
	for (unsigned i = 0; i < 5000; i++) {
		move("/other", "/other2");
		move("/other2", "/other");
	}
}

static void only_entries_that_stay_in_the_tree_count(void **)
{
	const struct rename_cursor c = rename_log_now(t.ns);

	move("/other", "/other2");
	move("/other2", "/t/arrived");
	move("/t/b", "/left");
	create("/t/temporary", S_IFREG);
	move("/t/temporary", "/t/c");
	assert_int_equal(renames_in_tree(c), 0);
	move("/t/d/f", "/t/f");
	move("/t/d", "/t/e");
	assert_int_equal(renames_in_tree(c), 2);
}

static void a_gap_is_reported(void **)
{
	struct rename_cursor c = rename_log_now(t.ns);

	overwrite_the_log();
	assert_int_equal(renames_in_tree(c), -ESTALE);
	c = rename_log_now(t.ns);
	move("/t/b", "/t/a");
	assert_int_equal(renames_in_tree(c), 1);
	tree_reopen(&t, TREE_ARENA);
	assert_int_equal(renames_in_tree(c), -ESTALE);
}

/* The last entry moves ahead of the walk, and a directory behind it. */
static void walk_with_renames(bool gap)
{
	struct entry_set met = { 0 };
	struct subtree walk = { 0 };
	struct inode_view v;
	unsigned n = 0;

	subtree_start(&walk, tree_id(&t, "/t"));
	while (subtree_next(&walk, t.ns, &v)) {
		n += entry_set_add(&met, v.id);
		if (v.id != tree_id(&t, "/t/b"))
			continue;
		move("/t/b", "/t/z");
		move("/t/d", "/t/a");
		if (gap)
			overwrite_the_log();
	}
	assert_int_equal(n, 5);
	subtree_end(&walk);
	entry_set_clear(&met);
}

static void a_subtree_walk_meets_renamed_entries(void **)
{
	walk_with_renames(false);
}

static void a_subtree_walk_restarts_after_a_gap(void **)
{
	walk_with_renames(true);
}

#define TEST_TREE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

TEST_MAIN(TEST_TREE(only_entries_that_stay_in_the_tree_count),
	  TEST_TREE(a_gap_is_reported),
	  TEST_TREE(a_subtree_walk_meets_renamed_entries),
	  TEST_TREE(a_subtree_walk_restarts_after_a_gap))
