/*
 * Tests that a large directory disappears immediately when it is removed, while
 * its memory is freed in batches.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/cpu_time.h"
#include "lib/tree.h"

/* Record initializers list only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

#define MANY 5000

static struct tree t;
static uint64_t longest_us; /* the duration of the slowest command */

static int setup(void **)
{
	tree_open(&t, UINT64_C(1) << 30);
	longest_us = 0;
	return 0;
}

static int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static void apply(struct journal_record *r)
{
	uint64_t before = cpu_time_us(CLOCK_THREAD_CPUTIME_ID), took;

	tree_apply(&t, r, 0);
	took = cpu_time_us(CLOCK_THREAD_CPUTIME_ID) - before;
	if (took > longest_us)
		longest_us = took;
}

static void reclaim(uint32_t inodes)
{
	struct journal_record r = {
		.type = JOURNAL_reclaim,
		.reclaim = { inodes },
	};

	apply(&r);
}

static struct path_at at(const char *path)
{
	return (struct path_at){ NAMESPACE_ROOT, { path, strlen(path) } };
}

static void create(const char *path, uint32_t mode)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { at(path), mode, 0, 0, true },
	};

	apply(&r);
}

static void take(const char *path)
{
	struct journal_record r = {
		.type = JOURNAL_remove,
		.remove = { at(path), REMOVE_ALL },
	};

	apply(&r);
}

/* Adds `n` files below `top`, which is in a mount, with 500 per directory. */
static void learn_many(const char *top, unsigned n)
{
	struct journal_record r = { .type = JOURNAL_learn };
	struct found f[500];
	char path[64], dir[16], names[500][16];
	unsigned i, k;

	for (i = 0; i < n / 500; i++) {
		snprintf(dir, sizeof(dir), "%u/", i);
		tree_learn(&t, top, false, false, 0, dir);
		snprintf(path, sizeof(path), "%s/%u", top, i);
		for (k = 0; k < 500; k++) {
			snprintf(names[k], sizeof(names[k]), "file-%u", k);
			f[k] = (struct found){
				.name = { names[k], strlen(names[k]) },
				.mode = S_IFREG | 0644,
				.length = 1,
			};
		}
		r.learn.dir = tree_id(&t, path);
		r.learn.found.at = f;
		r.learn.found.n = 500;
		apply(&r);
	}
}

static struct namespace_totals totals(void)
{
	struct namespace_totals out;

	namespace_totals(t.ns, &out);
	return out;
}

/* Reclaims the rest, and returns the number of ids that became stale. */
static size_t reclaim_all(uint32_t slice)
{
	size_t stale = 0;

	while (totals().to_reclaim) {
		reclaim(slice);
		assert_true(t.res.n_stale <= slice);
		stale += t.res.n_stale;
	}
	return stale;
}

static void a_large_directory_is_gone_at_once(void **)
{
	struct inode_view v;
	char path[32];
	uint64_t *ids = calloc(MANY, sizeof(*ids));
	size_t stale;
	unsigned i;

	assert_non_null(ids);
	reclaim(0);
	for (i = 0; i < MANY; i++) {
		snprintf(path, sizeof(path), "/d/%u/%u", i / 100, i);
		create(path, S_IFREG | 0644);
		ids[i] = t.res.id;
	}
	create("/other", S_IFREG | 0644);
	take("/d");
	stale = t.res.n_stale;
	assert_in_range(stale, 900, 1000);
	assert_string_equal(tree_names(&t, "/"), "other ");
	for (i = 0; i < MANY; i++)
		assert_int_equal(namespace_get(t.ns, ids[i], &v), -ESTALE);
	namespace_check(t.ns);
	create("/d/0/0", S_IFREG | 0644);
	reclaim(700);
	stale += t.res.n_stale;
	tree_reopen(&t, t.size);
	namespace_check(t.ns);
	assert_int_equal(stale + reclaim_all(300), MANY);
	for (i = 0; i < MANY; i++)
		assert_int_equal(namespace_get(t.ns, ids[i], &v), -ESTALE);
	assert_string_equal(tree_names(&t, "/d/0"), "0 ");
	assert_int_equal(totals().inodes, 5);
	free(ids);
}

/* The mount point itself stays, because it is the root. */
static void files_of_a_root_that_is_unmounted_are_gone(void **)
{
	struct inode_view v;
	uint64_t id;

	reclaim(0);
	tree_mount(&t, "/", "s3://x", 0);
	learn_many("/", MANY);
	id = tree_id(&t, "/0/file-0");
	tree_unmount(&t, "/", 0);
	assert_int_equal(namespace_get(t.ns, id, &v), -ESTALE);
	tree_mount(&t, "/", "s3://y", 0);
	tree_learn(&t, "/", true, true, 0, "0/");
	namespace_check(t.ns);
	reclaim_all(1000);
	assert_string_equal(tree_names(&t, "/"), "0/ ");
}

/* Replaying an older release's journal must assign the same ids. */
static void all_is_freed_at_once_before_the_first_slice(void **)
{
	tree_mount(&t, "/m", "s3://x", 0);
	learn_many("/m", MANY);
	tree_unmount(&t, "/m", 0);
	assert_int_equal(t.res.n_stale, MANY);
	assert_int_equal(totals().inodes, 1);
}

/* Returns the CPU time of the slowest command. */
static uint64_t remove_a_million_files(void)
{
	struct journal_record r = {
		.type = JOURNAL_rename,
		.rename = { at("/a"), at("/b"), false, false },
	};
	unsigned i;
	char path[32];

	reclaim(0);
	tree_mount(&t, "/m", "s3://x", 0);
	learn_many("/m", 1000000);
	for (i = 0; i < 200000; i++) {
		snprintf(path, sizeof(path), "/a/%u", i);
		create(path, S_IFREG | 0644);
	}
	longest_us = 0;
	apply(&r);
	take("/b");
	r = (struct journal_record){ .type = JOURNAL_unmount };
	r.unmount.path = (schema_str){ "/m", 2 };
	apply(&r);
	assert_int_equal(tree_id(&t, "/m"), 0);
	reclaim_all(2000);
	assert_int_equal(totals().inodes, 1);
	print_message("the longest command took %u us\n", (unsigned)longest_us);
	return longest_us;
}

static void no_command_on_a_million_files_takes_long(void **)
{
	assert_true(measures_below(10000, remove_a_million_files));
}

TEST_MAIN(TEST_WITH(a_large_directory_is_gone_at_once),
	  TEST_WITH(files_of_a_root_that_is_unmounted_are_gone),
	  TEST_OLD(all_is_freed_at_once_before_the_first_slice),
	  TEST_WITH(no_command_on_a_million_files_takes_long))
