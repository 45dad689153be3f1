/* Tests how the namespace derives and updates the times of directories. */

#include "lib/test.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/tree/tree.h"
#include "lib/tree.h"
#include "wire/format.h"

#define MS UINT64_C(1000000)

static struct tree t;

/* Mounts at 1 s.  At 5 s, adds a directory without a time, as in an object
 * store. */
static int setup(void **)
{
	tree_open(&t, TREE_ARENA);
	tree_mount(&t, "/m", "s3://x", 0);
	t.now_ms = 5000;
	tree_learn(&t, "/m", true, true, 0, "d/");
	return 0;
}

static int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static uint64_t time_ns(const char *path)
{
	struct inode_view v;

	assert_int_equal(namespace_get(t.ns, tree_id(&t, path), &v), 0);
	return v.mtime_ns;
}

static uint64_t time_ms(const char *path)
{
	return time_ns(path) / MS;
}

struct what {
	const char *name, *version;
	uint64_t mtime_ns;
	uint32_t mode;
};

/* Applies part of a listing, or a lookup if neither `first` nor `last` is
 * set. */
static void learn(const char *dir, bool first, bool last,
		  const struct what *what, size_t n)
{
	struct journal_record r = { .type = JOURNAL_learn };
	struct found f[8] = { 0 };
	size_t i;

	for (i = 0; i < n; i++) {
		f[i].name =
			(schema_bytes){ what[i].name, strlen(what[i].name) };
		f[i].version = (schema_bytes){ what[i].version, 1 };
		f[i].mode = what[i].mode ? what[i].mode : S_IFREG | 0644;
		f[i].mtime_ns = what[i].mtime_ns;
	}
	r.learn.dir = tree_id(&t, dir);
	r.learn.first = first;
	r.learn.last = last;
	r.learn.found.at = f;
	r.learn.found.n = n;
	tree_apply(&t, &r, 0);
}

static void list(const char *dir, const struct what *what, size_t n)
{
	learn(dir, true, true, what, n);
}

static const struct what files[] = {
	{ "a", "1", 3000 * MS, 0 },
	{ "b", "1", 4000 * MS, 0 },
	{ "c", "1", 2000 * MS, 0 },
};

static void the_time_starts_as_when_it_was_first_seen(void **)
{
	assert_int_equal(time_ms("/m/d"), 5000);
	t.now_ms = 9000;
	tree_learn(&t, "/m", true, true, 0, "d/"); /* seen again */
	learn("/m/d", false, false, files, 1);     /* one name of it */
	tree_reopen(&t, TREE_ARENA);
	assert_int_equal(time_ms("/m/d"), 5000);
	assert_int_equal(time_ms("/"), 1000);
}

static void a_listing_sets_the_time_of_the_newest_file(void **)
{
	list("/m/d", files, 3);
	assert_int_equal(time_ms("/m/d"), 4000);
	t.now_ms = 9000;
	list("/m/d", files, 3);
	assert_int_equal(time_ms("/m/d"), 4000);
	tree_learn(&t, "/m", true, true, 0, "d/");
	assert_int_equal(time_ms("/m/d"), 4000);
	assert_int_equal(time_ms("/m"), 1000); /* there is no file in it */
}

static void the_time_advances_when_the_listing_changes(void **)
{
	const struct what newer = { "a", "2", 4000 * MS, 0 };
	const struct what another = { "z", "1", 4000 * MS, 0 };
	uint64_t was;

	list("/m/d", files, 3);
	t.now_ms = 9000;
	learn("/m/d", false, false, &another, 1);
	assert_int_equal(time_ms("/m/d"), 9000);
	t.now_ms = 10000;
	learn("/m/d", false, false, &another, 1); /* as it was */
	assert_int_equal(time_ms("/m/d"), 9000);
	learn("/m/d", false, false, &newer, 1);
	assert_int_equal(time_ms("/m/d"), 10000);
	tree_forget(&t, "/m/d", "none", 0);
	assert_int_equal(time_ms("/m/d"), 10000);
	t.now_ms = 8000; /* another master's clock */
	was = time_ns("/m/d");
	tree_forget(&t, "/m/d", "z", 0);
	assert_true(time_ns("/m/d") > was);
	was = time_ns("/m/d");
	list("/m/d", files, 2);
	assert_true(time_ns("/m/d") > was);
	assert_int_equal(time_ms("/m"), 1000);
	t.now_ms = 20000;
	tree_learn(&t, "/m", true, true, 0, "e/");
	assert_int_equal(time_ms("/m"), 20000);
}

static void a_file_system_reports_the_time_itself(void **)
{
	struct what dir = { "d", "", 7 * MS, S_IFDIR | 0755 };

	list("/m", &dir, 1);
	list("/m/d", files, 3);
	assert_int_equal(time_ms("/m/d"), 7);
	t.now_ms = 9000;
	tree_forget(&t, "/m/d", "a", 0);
	assert_int_equal(time_ms("/m/d"), 9000);
	dir.mtime_ns = 8500 * MS;
	list("/m", &dir, 1);
	assert_int_equal(time_ms("/m/d"), 8500);
}

static void times_before_1970_are_older(void **)
{
	const struct what old[] = {
		{ "a", "1", -(1000 * MS), 0 },
		{ "b", "1", -(3000 * MS), 0 },
	};

	list("/m/d", old, 2);
	assert_int_equal(time_ns("/m/d"), -(1000 * MS));
	t.now_ms = 9000;
	tree_forget(&t, "/m/d", "a", 0);
	assert_int_equal(time_ms("/m/d"), 9000);
}

static void mounting_updates_the_time_of_the_parent(void **)
{
	t.now_ms = 30000;
	tree_mount(&t, "/n", "s3://y", 0);
	assert_int_equal(time_ms("/"), 30000);
	t.now_ms = 40000;
	tree_unmount(&t, "/n", 0);
	assert_int_equal(time_ms("/"), 40000);
}

static uint32_t pending(const char *path)
{
	return dir_time_pending(t.ns, (uint32_t)tree_id(&t, path));
}

static void a_time_is_inherited_only_after_finalizing(void **)
{
	assert_int_equal(pending("/m/d"), ATTR_TIME_UNLISTED);
	tree_learn(&t, "/m/d", true, true, 0, "e/", "f/");
	list("/m/d/e", files, 3);
	assert_int_equal(pending("/m/d"), 0);
	assert_int_equal(time_ms("/m/d"), 5000);
	tree_finalize(&t, FORMAT_NEWEST);
	assert_int_equal(pending("/m/d"), ATTR_TIME_NESTED);
	learn("/m/d", false, false, NULL, 0);
	assert_int_equal(pending("/m/d"), 0);
	assert_int_equal(time_ms("/m/d"), 4000);
}

static void the_first_subdirectory_passes_its_time_up(void **)
{
	tree_learn(&t, "/m/d", true, true, 0, "e/", "f/");
	tree_learn(&t, "/m/d/e", true, true, 0, "g/");
	list("/m/d/f", files, 1);
	assert_int_equal(pending("/m/d"), ATTR_TIME_NESTED);
	list("/m/d/e/g", files, 3);
	assert_int_equal(pending("/m/d"), 0);
	assert_int_equal(time_ms("/m/d"), 4000);
	assert_int_equal(time_ms("/m/d/e"), 4000);
	assert_int_equal(time_ms("/m"), 1000);
}

static void a_new_file_gives_its_own_time(void **)
{
	const struct what later = { "z", "1", 4500 * MS, 0 };

	list("/m/d", files, 3);
	t.now_ms = 9000;
	learn("/m/d", false, false, &later, 1);
	assert_int_equal(time_ms("/m/d"), 4500);
}

/* Lists 901 files, each of which is newer than the one before it. */
static uint64_t time_of_many_files_ms(void)
{
	char name[16];

	for (unsigned i = 1; i <= 901; i++) {
		snprintf(name, sizeof(name), "%05u", i);
		learn("/m/d", i == 1, i == 901,
		      &(struct what){ name, "1", i * MS, 0 }, 1);
		assert_int_equal(pending("/m/d") != 0, i < 900);
	}
	return time_ms("/m/d");
}

static void only_the_first_entries_count(void **)
{
	assert_int_equal(time_of_many_files_ms(), 10);
}

static void format_9_counts_a_page_of_entries(void **)
{
	tree_finalize(&t, FORMAT_0_6);
	assert_int_equal(time_of_many_files_ms(), 900);
}

/* By their keys, "a-1" precedes the directory "a", and "a0" follows it. */
static void files_count_up_to_the_first_subdirectory(void **)
{
	const struct what mixed[] = {
		{ "a", "", 0, S_IFDIR | 0755 },
		{ "a-1", "1", 2000 * MS, 0 },
		{ "a0", "1", 3000 * MS, 0 },
	};

	list("/m/d", mixed, 3);
	assert_int_equal(pending("/m/d"), 0);
	assert_int_equal(time_ms("/m/d"), 2000);
}

static void sample(const char *dir, uint64_t ms)
{
	struct journal_record r = { .type = JOURNAL_learn };

	r.learn.dir = tree_id(&t, dir);
	r.learn.sampled_ns = ms * MS;
	tree_apply(&t, &r, 0);
}

static void a_sample_gives_the_time_and_passes_it_up(void **)
{
	tree_learn(&t, "/m/d", true, true, 0, "e/", "e-1/");
	sample("/m/d/e", 2000);
	assert_int_equal(pending("/m/d/e"), 0);
	assert_int_equal(time_ms("/m/d/e"), 2000);
	assert_int_equal(pending("/m/d"), ATTR_TIME_NESTED);
	sample("/m/d/e-1", 3000);
	assert_int_equal(pending("/m/d"), 0);
	assert_int_equal(time_ms("/m/d"), 3000);
}

static void a_listing_corrects_the_time_of_one_key(void **)
{
	sample("/m/d", 3000);
	list("/m/d", files, 3);
	assert_int_equal(time_ms("/m/d"), 4000);
	sample("/m/d", 4500); /* It was overtaken by the listing. */
	assert_int_equal(time_ms("/m/d"), 4000);
}

/* Python notices a new module only by the time of its directory. */
static void a_reported_write_changes_the_time(void **)
{
	const schema_bytes name = { "z", 1 };
	struct journal_record r = { .type = JOURNAL_forget };

	list("/m/d", files, 3);
	t.now_ms = 9000;
	r.forget = (struct forget_record){ .dir = tree_id(&t, "/m/d"),
					   .names = { &name, 1 },
					   .uncompared = true };
	tree_apply(&t, &r, 0);
	list("/m/d", files, 3);
	assert_int_equal(time_ms("/m/d"), 9000);
}

static void forget_time(const char *path)
{
	const uint32_t slot = (uint32_t)tree_id(&t, path);

	inode_at(t.ns, slot)->mtime_ns = 0;
	dir_of(t.ns, slot)->flags = 0;
}

/* The first release that wrote format 2 stored no directory times. */
static void an_image_without_times_gets_defaults(void **)
{
	t.now_ms = 6000;
	tree_learn(&t, "/m", true, true, 0, "d/", "e/");
	list("/m/d", files, 3);
	forget_time("/");
	forget_time("/m/d");
	forget_time("/m/e");
	tree_reopen(&t, TREE_ARENA);
	assert_int_equal(time_ms("/"), time_ms("/m"));
	assert_int_equal(time_ms("/m/d"), 6000); /* when it was listed */
	assert_int_equal(time_ms("/m/e"), time_ms("/m"));
	t.now_ms = 7000;
	list("/m/d", files, 3);
	list("/m/e", files, 3);
	tree_learn(&t, "/m", true, true, 0, "d/", "e/");
	assert_int_equal(time_ms("/m/d"), 6000);
	assert_int_equal(time_ms("/m/e"), 4000);
	tree_forget(&t, "/m/d", "a", 0);
	assert_int_equal(time_ms("/m/d"), 7000);
}

TEST_MAIN(TEST_WITH(the_time_starts_as_when_it_was_first_seen),
	  TEST_WITH(a_listing_sets_the_time_of_the_newest_file),
	  TEST_WITH(the_time_advances_when_the_listing_changes),
	  TEST_WITH(a_file_system_reports_the_time_itself),
	  TEST_WITH(times_before_1970_are_older),
	  TEST_WITH(mounting_updates_the_time_of_the_parent),
	  TEST_OLD(a_time_is_inherited_only_after_finalizing),
	  TEST_WITH(the_first_subdirectory_passes_its_time_up),
	  TEST_WITH(a_new_file_gives_its_own_time),
	  TEST_WITH(only_the_first_entries_count),
	  TEST_OLD(format_9_counts_a_page_of_entries),
	  TEST_WITH(files_count_up_to_the_first_subdirectory),
	  TEST_WITH(a_sample_gives_the_time_and_passes_it_up),
	  TEST_WITH(a_listing_corrects_the_time_of_one_key),
	  TEST_WITH(a_reported_write_changes_the_time),
	  TEST_OLD(an_image_without_times_gets_defaults))
