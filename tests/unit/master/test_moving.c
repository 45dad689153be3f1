/*
 * Tests lookups and listings in directories whose rename in the storage is
 * still in progress.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/persist_ops.h"
#include "master/state/state.h"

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

/* No persist operation starts until the workers are back. */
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

static void a_renamed_directory_is_usable_before_it_is_moved(void **)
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

static void names_that_were_removed_on_the_way_do_not_come_back(void **)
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

static void a_new_directory_at_the_old_name_hides_nothing(void **)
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

static void an_earlier_directory_at_the_new_name_does_not_show(void **)
{
	PUT("a/new", "b/old");
	stop_workers();
	take_away("b", REMOVE_ALL);
	move("a", "b");
	assert_int_equal(stat_path("/m/b/old", false), -ENOENT);
	assert_string_equal(names_in("/m/b"), "new ");
}

static void directories_that_change_places_with_their_parents_are_listed(
	void **)
{
	PUT("a/b/x");
	assert_string_equal(names_in("/m/a/b"), "x ");
	move("a/b", "b");
	move("a", "b/a");
	assert_string_equal(names_in("/m/b/a"), "");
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

/* Asserts that each file is at its path, in the version that the namespace
 * has. */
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

/* Listing pages are delayed, so files are copied before their page arrives. */
static void listings_during_two_moves_have_every_file_in_its_last_version(
	void **)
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
		during += bucket()->copies &&
			  persist_ops_totals(tree()).ended < 2;
	}
	assert_true(during >= N_DIRS / 2);
	persist("");
	for (unsigned i = 0; i < N_DIRS; i++)
		assert_versions("/m/c", i);
	namespace_check(tree());
}

/* ---- random changes, checked against a model ---- */

enum { ENTRIES = 400, PATH = 48, ACTIONS = 150, SEEDS = 12 };

/* Names of directories begin with "d".  Entry 0 is the root. */
static struct {
	uint64_t random;
	char paths[ENTRIES][PATH];
	unsigned n;
} model;

static unsigned rnd(unsigned n)
{
	model.random = model.random * 6364136223846793005U + 1;
	return (unsigned)(model.random >> 33) % n;
}

static bool is_directory(const char *path)
{
	return strrchr(path, '/')[1] == 'd';
}

static bool lies_in(const char *path, const char *top)
{
	const size_t len = strlen(top);

	return !strncmp(path, top, len) && (!path[len] || path[len] == '/');
}

static bool model_has(const char *path)
{
	for (unsigned i = 0; i < model.n; i++)
		if (!strcmp(model.paths[i], path))
			return true;
	return false;
}

/* Picks one of a few names in a random directory, so that names get reused. */
static void any_place(char *out, bool directory)
{
	unsigned i;

	do
		i = rnd(model.n);
	while (i &&
	       (!is_directory(model.paths[i]) || strlen(model.paths[i]) > 8));
	snprintf(out, PATH, "%.20s/%c%u", model.paths[i], directory ? 'd' : 'f',
		 rnd(4));
}

/* `to` is NULL for a removal. */
static void model_move(const char *from, const char *to)
{
	char rest[PATH];

	for (unsigned i = model.n; i-- > 1;) {
		if (!lies_in(model.paths[i], from))
			continue;
		strcpy(rest, model.paths[i] + strlen(from));
		if (!to) {
			memmove(model.paths[i], model.paths[--model.n], PATH);
			continue;
		}
		assert_true(strlen(to) + strlen(rest) < PATH);
		strcat(strcpy(model.paths[i], to), rest);
	}
}

static void check_directory(const char *dir)
{
	char path[2 * PATH];
	size_t n = 0;

	for (unsigned i = 1; i < model.n; i++)
		n += lies_in(model.paths[i], dir) &&
		     strrchr(model.paths[i], '/') ==
			     model.paths[i] + strlen(dir);
	assert_int_equal(list(dir), 0);
	assert_int_equal(f.n, n);
	for (size_t i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "%.40s/%s", dir, f.names[i]);
		assert_true(model_has(path));
	}
}

static void act(void)
{
	const unsigned what = rnd(20);
	char from[PATH], to[PATH];

	strcpy(from, model.paths[rnd(model.n)]);
	if (what < 6 || what == 11)
		any_place(from, true);
	any_place(to, is_directory(from));
	if (!strcmp(from, "/m") || !model_has(from) || what > 15) {
		assert_int_equal(stat_path(to, false),
				 model_has(to) ? 0 : -ENOENT);
	} else if (what < 8 && !model_has(to) && !lies_in(to, from)) {
		move(from + 3, to + 3);
		model_move(from, to);
	} else if (what == 8 || what == 9) {
		take_away(from + 3, REMOVE_ALL);
		model_move(from, NULL);
	} else if (what == 10 && !model_has(to)) {
		create(to + 3, (is_directory(to) ? S_IFDIR : S_IFREG) | 0755,
		       false);
		strcpy(model.paths[model.n++], to);
	} else if (what == 11) {
		check_directory(from);
	} else {
		run(rnd(100));
	}
}

static void fill(const char *dir, unsigned depth)
{
	char path[PATH];

	strcpy(model.paths[model.n++], dir);
	for (unsigned i = 0; i < 3; i++) {
		snprintf(path, sizeof(path), "%.20s/f%u", dir, i);
		fake_ufs_put(f.bucket, path + 3, 10);
		strcpy(model.paths[model.n++], path);
		path[strlen(dir) + 1] = 'd';
		if (depth)
			fill(path, depth - 1);
	}
}

static void random_changes_show_the_right_names(void **state)
{
	const struct fake_ufs_faults slow = { .min_ms = 1,
					      .max_ms = 30,
					      .page = 3,
					      .list_back_ms = 40,
					      .stat_back_ms = 20 };
	const char *many = getenv("SEEDS");
	const unsigned seeds = many ? (unsigned)strtoul(many, NULL, 10) : SEEDS;

	for (unsigned seed = 1; seed <= seeds; seed++) {
		print_message("# seed %u\n", seed);
		(seed % 2 ? setup_flat : setup_directories)(state);
		model.random = seed;
		model.n = 0;
		fill("/m", 3);
		fake_ufs_set(f.bucket, &slow);
		for (unsigned i = 0; i < ACTIONS; i++)
			act();
		for (unsigned i = 0; i < model.n; i++)
			if (is_directory(model.paths[i]))
				check_directory(model.paths[i]);
		namespace_check(tree());
		teardown_workers(state);
	}
}

TEST_MAIN(cmocka_unit_test(random_changes_show_the_right_names),
	  FLAT(a_renamed_directory_is_usable_before_it_is_moved),
	  FLAT(names_that_were_removed_on_the_way_do_not_come_back),
	  DIRS(names_that_were_removed_on_the_way_do_not_come_back),
	  FLAT(directories_that_change_places_with_their_parents_are_listed),
	  FLAT(a_new_directory_at_the_old_name_hides_nothing),
	  FLAT(an_earlier_directory_at_the_new_name_does_not_show),
	  FLAT(listings_during_two_moves_have_every_file_in_its_last_version))
