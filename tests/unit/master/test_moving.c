/* Looking into directories that the storage is still moving. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/steps.h"
#include "master/serve/state.h"

static struct namespace *tree(void)
{
	return journal_namespace(f.master.master->term->o.journal);
}

static const char *names_in(const char *path)
{
	static char all[256];
	size_t len = 0;

	assert_int_equal(list(path), 0);
	all[0] = 0;
	for (size_t i = 0; i < f.n; i++)
		len += (size_t)snprintf(all + len, sizeof(all) - len, "%s ",
					f.names[i]);
	return all;
}

/* No step begins until the workers are back. */
static void stop_workers(void)
{
	for (unsigned i = 0; i < N_WORKERS; i++)
		worker_crash(i);
}

static void start_workers(void)
{
	for (unsigned i = 0; i < N_WORKERS; i++)
		worker_up(i);
}

static void put_all(const char *const *paths)
{
	for (; *paths; paths++)
		fake_ufs_put(f.bucket, *paths, 10);
}

#define PUT(...) put_all((const char *const[]){ __VA_ARGS__, NULL })

static void a_renamed_directory_is_usable_before_it_is_moved(
	void **state ATTR_UNUSED)
{
	PUT("raw/a", "raw/b", "raw/sub/c", "raw/sub/d");
	stop_workers();
	move("raw", "ready");
	assert_int_equal(stat_path("/m/ready/sub/c", false), 0);
	assert_int_equal(stat_path("/m/ready/none", false), -ENOENT);
	create("ready/sub/e", S_IFREG | 0644, false);
	assert_string_equal(names_in("/m/ready"), "a b sub ");
	assert_string_equal(names_in("/m/ready/sub"), "c d e ");
	start_workers();
	persist("");
	assert_string_equal(bucket_paths(), "ready/a ready/b ready/sub/c "
					    "ready/sub/d ready/sub/e ");
}

static void names_that_were_removed_on_the_way_do_not_come_back(
	void **state ATTR_UNUSED)
{
	PUT("a/1", "a/2", "a/3", "a/4", "a/5", "a/sub/x");
	stop_workers();
	take_away("a/1", REMOVE_FILE);
	move("a", "b");
	move("b/2", "two");
	take_away("b/sub", REMOVE_ALL);
	move("b", "c");
	take_away("c/3", REMOVE_FILE);
	assert_int_equal(stat_path("/m/c/1", false), -ENOENT);
	assert_string_equal(names_in("/m/c"), "4 5 ");
}

static void a_new_directory_at_the_old_name_hides_nothing(
	void **state ATTR_UNUSED)
{
	PUT("a/1", "a/2", "other");
	stop_workers();
	move("a", "b");
	create("a", S_IFDIR | 0755, false);
	move("other", "a/1");
	take_away("a/1", REMOVE_FILE);
	assert_string_equal(names_in("/m/b"), "1 2 ");
	assert_string_equal(names_in("/m/a"), "");
}

static void an_earlier_directory_at_the_new_name_does_not_show(
	void **state ATTR_UNUSED)
{
	PUT("a/new", "b/old");
	stop_workers();
	take_away("b", REMOVE_ALL);
	move("a", "b");
	assert_int_equal(stat_path("/m/b/old", false), -ENOENT);
	assert_string_equal(names_in("/m/b"), "new ");
}

enum { N_DIRS = 6, FILES = 400 };

static void file_path(char *path, const char *top, unsigned dir, unsigned file)
{
	sprintf(path, "%s/%u/%03u", top, dir, file);
}

static size_t count_entries(const char *path)
{
	uint64_t after = 0;
	size_t n = 0;

	do {
		assert_int_equal(list_after(path, after, 20, false), 0);
		n += f.n;
		after = f.n ? f.ids[f.n - 1] : 0;
	} while (f.more);
	return n;
}

/* Each file is where it should be, in the version that the tree has. */
static void assert_versions(const char *top, unsigned dir)
{
	struct inode_view v;
	struct ufs_stat st;
	char path[64];
	size_t rest;

	for (unsigned i = 0; i < FILES; i++) {
		file_path(path, top, dir, i);
		assert_int_equal(
			namespace_find(tree(), path, strlen(path), &v, &rest),
			0);
		assert_int_equal(fake_ufs_stat(f.bucket, path + 3, &st), 0);
		assert_true(version_is(
			v.version,
			(schema_bytes){ st.version.bytes, st.version.len }));
	}
}

/* Pages are old when they arrive, so that copies overtake them. */
static void listings_during_two_moves_have_every_file_in_its_last_version(
	void **state ATTR_UNUSED)
{
	const struct fake_ufs_faults slow = {
		.min_ms = 5, .max_ms = 40, .page = 150, .list_back_ms = 150
	};
	unsigned during = 0;
	char path[64];

	for (unsigned i = 0; i < N_DIRS * FILES; i++) {
		file_path(path, "a", i / FILES, i % FILES);
		fake_ufs_put(f.bucket, path, 10);
	}
	fake_ufs_set(f.bucket, &slow);
	move("a", "b");
	move("b", "c");
	for (unsigned i = 0; i < N_DIRS; i++) {
		run(300);
		sprintf(path, "/m/c/%u", i);
		assert_int_equal(count_entries(path), FILES);
		during += bucket()->copies && steps_totals(tree()).ended < 2;
	}
	assert_true(during >= N_DIRS / 2);
	persist("");
	for (unsigned i = 0; i < N_DIRS; i++)
		assert_versions("/m/c", i);
	namespace_check(tree());
}

TEST_MAIN(FLAT(a_renamed_directory_is_usable_before_it_is_moved),
	  FLAT(names_that_were_removed_on_the_way_do_not_come_back),
	  DIRS(names_that_were_removed_on_the_way_do_not_come_back),
	  FLAT(a_new_directory_at_the_old_name_hides_nothing),
	  FLAT(an_earlier_directory_at_the_new_name_does_not_show),
	  FLAT(listings_during_two_moves_have_every_file_in_its_last_version))
