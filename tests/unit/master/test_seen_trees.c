/*
 * Tests recursive removals and renames of directories beside another writer of
 * the storage, and renames whose source has vanished.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/conditions/conflicts.h"
#include "master/state/state.h"

enum { OLD = 10, THEIRS = 77, LARGE = 2 << 20, LONG_MS = 40000 };

static void theirs(const char *path)
{
	fake_ufs_put(f.bucket, path, THEIRS);
}

static void assert_theirs(const char *path)
{
	struct ufs_stat st;

	assert_int_equal(fake_ufs_stat(f.bucket, path, &st), 0);
	assert_int_equal(st.size, THEIRS);
}

static unsigned count_files(void)
{
	const char *path;
	unsigned n = 0;

	for (size_t i = 0; (path = fake_ufs_path(f.bucket, i)); i++)
		n += path[strlen(path) - 1] != '/' && strchr("de", path[0]);
	return n;
}

static void old_tree(void)
{
	fake_ufs_put(f.bucket, "d/one", OLD);
	fake_ufs_put(f.bucket, "d/two", OLD);
	fake_ufs_put(f.bucket, "d/sub/three", OLD);
	assert_int_equal(list("/m"), 0);
}

static void known_tree(void)
{
	old_tree();
	assert_int_equal(list("/m/d"), 0);
	assert_int_equal(list("/m/d/sub"), 0);
}

static void workers_down(void)
{
	for (unsigned i = 0; i < N_WORKERS; i++)
		worker_crash(i);
	run(LONG_MS);
}

static void workers_up(void)
{
	for (unsigned i = 0; i < N_WORKERS; i++)
		worker_up(i);
}

static const struct namespace *names(void)
{
	return journal_namespace(f.master.master->journal);
}

static uint64_t conflicts(void)
{
	return conflicts_count(names());
}

static void assert_undisturbed(void)
{
	assert_int_equal(conflicts(), 0);
	assert_null(strstr(bucket_paths(), CONFLICT_INFIX));
	assert_null(strstr(warnings(), "another "));
	namespace_check(names());
}

/* ---- removals ---- */

static void remove_before_later_objects(bool fails_over)
{
	workers_down();
	take_away("d", REMOVE_ALL);
	run(500);
	theirs("d/two");
	theirs("d/sub/new");
	theirs("d/other/new");
	if (fails_over)
		master_again();
	workers_up();
	persist("");
	assert_theirs("d/two");
	assert_theirs("d/sub/new");
	assert_theirs("d/other/new");
	assert_int_equal(count_files(), 3);
	assert_non_null(strstr(warnings(), "not removed"));
	run(SOON_MS);
	assert_int_equal(stat_path("/m/d/two", false), 0);
	namespace_check(names());
}

static void a_removal_leaves_later_objects(void **)
{
	known_tree();
	remove_before_later_objects(false);
}

static void an_unlisted_tree_is_listed_at_the_call(void **)
{
	old_tree();
	remove_before_later_objects(false);
}

static void the_versions_survive_a_failover(void **)
{
	old_tree();
	assert_int_equal(list("/m/d"), 0);
	remove_before_later_objects(true);
}

static void a_listing_overrules_no_known_version(void **)
{
	old_tree();
	assert_int_equal(stat_path("/m/d/sub/three", false), 0);
	theirs("d/sub/three");
	take_away("d", REMOVE_ALL);
	persist("");
	assert_theirs("d/sub/three");
	assert_int_equal(count_files(), 1);
}

static void a_large_removal_stays_in_batches(void **)
{
	char path[32];
	uint64_t stats;

	for (unsigned i = 0; i < 5000; i++) {
		snprintf(path, sizeof(path), "d/%c/%04u", 'a' + i % 2, i);
		fake_ufs_put(f.bucket, path, OLD);
	}
	assert_int_equal(list("/m/d/a"), 0);
	stats = n_stats();
	take_away("d", REMOVE_ALL);
	persist("");
	assert_int_equal(count_files(), 0);
	assert_in_range(bucket()->removes, 1, 10);
	assert_in_range(n_stats() - stats, 0, 3);
	assert_undisturbed();
}

static void a_removal_knows_our_pending_changes(void **)
{
	old_tree();
	write_file("outside", 1, 20, BOTH);
	write_file("d/stored", 2, 20, BOTH);
	persist("");
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = 700, .max_ms = 700 });
	write_file("d/stored", 3, 30, BOTH);
	write_file("d/new", 4, 30, BOTH);
	persist_once("", false, 0);
	write_file("d/new", 5, 40, BOTH);
	move("outside", "d/inside");
	move("d", "e");
	move("e", "e2");
	take_away("e2", REMOVE_ALL);
	persist("");
	assert_int_equal(count_files(), 0);
	assert_undisturbed();
}

/* ---- spared objects ---- */

enum { REMOVED, MOVED, FILE_MOVED, WAYS };

static void save_again(void **state, unsigned way)
{
	print_message("# way %u\n", way);
	if (way) {
		teardown_workers(state);
		setup_flat(state);
	}
	known_tree();
	if (way == REMOVED)
		take_away("d", REMOVE_ALL);
	else
		move(way == MOVED ? "d" : "d/one", "e");
	if (way != FILE_MOVED)
		create("d", S_IFDIR | 0755, false);
	write_file("d/one", 1, LARGE, BOTH);
	write_file("d/two", 2, LARGE, BOTH);
}

static void a_spared_object_is_no_conflict(void **state)
{
	for (unsigned way = 0; way < WAYS; way++) {
		save_again(state, way);
		persist("");
		assert_stored("d/one", 1, LARGE);
		assert_stored("d/two", 2, LARGE);
		assert_undisturbed();
	}
}

static void a_spared_name_keeps_a_later_object(void **state)
{
	save_again(state, REMOVED);
	theirs("d/one");
	persist("");
	assert_theirs("d/one");
	assert_stored("d/two", 2, LARGE);
	assert_non_null(strstr(bucket_paths(), "d/one" CONFLICT_INFIX));
}

/* ---- renames ---- */

static void a_rename_replaces_no_later_object(void **)
{
	known_tree();
	workers_down();
	move("d", "e");
	theirs("e/sub/three");
	workers_up();
	persist("");
	assert_theirs("e/sub/three");
	assert_non_null(strstr(bucket_paths(), "e/sub/three" CONFLICT_INFIX));
	assert_int_equal(count_files(), 4);
	assert_non_null(strstr(warnings(), "/m/e/sub/three" CONFLICT_INFIX));
	run(SOON_MS);
	assert_int_equal(list("/m/e/sub"), 0);
	assert_int_equal(f.n, 2);
}

static void a_rename_leaves_later_names(void **)
{
	fake_ufs_set_recursive(f.bucket);
	old_tree();
	assert_int_equal(list("/m/d"), 0);
	fake_ufs_put(f.bucket, "d/unseen", OLD);
	workers_down();
	move("d", "e");
	run(500);
	theirs("d/sub/later");
	theirs("d/two");
	workers_up();
	persist("");
	assert_theirs("d/sub/later");
	assert_theirs("e/two");
	assert_true(bucket_has("e/unseen") && bucket_has("e/sub/three"));
	assert_int_equal(count_files(), 5);
	assert_undisturbed();
}

static void a_rename_takes_our_pending_changes(void **)
{
	fake_ufs_set_recursive(f.bucket);
	old_tree();
	fake_ufs_put(f.bucket, "other/unseen", OLD);
	workers_down();
	move("other", "d/other");
	move("d", "e");
	take_away("e/one", REMOVE_FILE);
	run(500);
	workers_up();
	persist("");
	assert_true(bucket_has("e/other/unseen"));
	assert_int_equal(count_files(), 3);
	assert_undisturbed();
}

static void equal_bytes_at_the_target_are_no_conflict(void **)
{
	known_tree();
	fake_ufs_put(f.bucket, "d/empty", 0);
	workers_down();
	move("d", "e");
	fake_ufs_put(f.bucket, "e/empty", 0);
	workers_up();
	persist("");
	assert_int_equal(count_files(), 4);
	assert_undisturbed();
}

static void change_source(void *done, const char *path)
{
	if (strcmp(path, "e/one") != 0 || *(bool *)done)
		return;
	*(bool *)done = true;
	theirs("d/one");
}

static void a_rename_deletes_only_what_it_copied(void **)
{
	static bool done;

	known_tree();
	fake_ufs_observe(f.bucket, (struct fake_ufs_observer){
					   &done, .changed = change_source });
	move("d", "e");
	persist("");
	assert_theirs("d/one");
	assert_int_equal(count_files(), 4);
}

static void a_rename_recognizes_its_copies(void **)
{
	known_tree();
	fake_ufs_lose(f.bucket, 4);
	move("d", "e");
	persist("");
	assert_int_equal(count_files(), 3);
	assert_true(bucket_has("e/sub/three"));
	assert_undisturbed();
}

/* ---- vanished sources ---- */

static void vanish(const char *from, const char *const *gone, const char *said)
{
	workers_down();
	move(from, "e");
	run(500);
	for (; *gone; gone++)
		fake_ufs_remove(f.bucket, *gone);
	workers_up();
	persist("");
	assert_non_null(strstr(warnings(), said));
	assert_non_null(strstr(warnings(), "removed its source"));
	namespace_check(names());
}

static const char *const one[] = { "d/one", NULL };
static const char *const all[] = { "d/one", "d/two", "d/sub/three", NULL };

static void a_vanished_file_is_reported(void **)
{
	known_tree();
	vanish("d/one", one, "/m/e: ");
	run(SOON_MS);
	assert_int_equal(stat_path("/m/e", false), -ENOENT);
	write_file("e", 1, 20, BOTH);
	persist("");
	assert_undisturbed();
}

static void a_vanished_part_is_reported(void **)
{
	known_tree();
	vanish("d", one, "/m/e/one: ");
	assert_int_equal(count_files(), 2);
}

static void a_vanished_directory_is_reported(void **)
{
	known_tree();
	vanish("d", all, "/m/e/");
}

static void an_unlisted_directory_can_vanish_too(void **)
{
	old_tree();
	vanish("d", all, "/m/e");
}

/* This storage takes no markers, so nothing arrives at the target. */
static void an_empty_directory_has_not_vanished(void **)
{
	fake_ufs_put(f.bucket, "d/sub/", 0);
	assert_int_equal(list("/m"), 0);
	workers_down();
	move("d", "e");
	run(500);
	workers_up();
	persist("");
	assert_undisturbed();
}

#define BOTH_KINDS(name) FLAT(name), DIRS(name)

TEST_MAIN(BOTH_KINDS(a_removal_leaves_later_objects),
	  BOTH_KINDS(an_unlisted_tree_is_listed_at_the_call),
	  FLAT(the_versions_survive_a_failover),
	  FLAT(a_listing_overrules_no_known_version),
	  FLAT(a_large_removal_stays_in_batches),
	  BOTH_KINDS(a_removal_knows_our_pending_changes),
	  FLAT(a_spared_object_is_no_conflict),
	  FLAT(a_spared_name_keeps_a_later_object),
	  BOTH_KINDS(a_rename_replaces_no_later_object),
	  FLAT(a_rename_leaves_later_names),
	  FLAT(a_rename_takes_our_pending_changes),
	  BOTH_KINDS(equal_bytes_at_the_target_are_no_conflict),
	  FLAT(a_rename_deletes_only_what_it_copied),
	  BOTH_KINDS(a_rename_recognizes_its_copies),
	  BOTH_KINDS(a_vanished_file_is_reported),
	  FLAT(a_vanished_part_is_reported),
	  BOTH_KINDS(a_vanished_directory_is_reported),
	  FLAT(an_unlisted_directory_can_vanish_too),
	  FLAT(an_empty_directory_has_not_vanished))
