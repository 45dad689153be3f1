/*
 * Tests the leader's part in "Conflicts with other writers" of
 * doc/reference/write-path.md: the background check of an overwrite, and the
 * removals that wait for a conflicting file.
 */

#include "persist_fixture.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "master/state/migration.h"
#include "wire/format.h"

enum { OLD_MS = 6000, SLOW_MS = 10000, LONG_MS = 40000, THEIRS = 77 };

static void theirs(const char *path)
{
	fake_ufs_put(f.bucket, path, THEIRS);
}

static bool is_theirs(const char *path)
{
	struct ufs_stat st;

	return !fake_ufs_stat(f.bucket, path, &st) && st.size == THEIRS;
}

static bool has_conflict(void)
{
	return strstr(bucket_paths(), ".conflict-");
}

static void set_latency(unsigned ms)
{
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = ms, .max_ms = ms });
}

static void start_variant(void **state, unsigned variant)
{
	print_message("# variant %u\n", variant);
	if (variant) {
		teardown_workers(state);
		setup_flat(state);
	}
	assert_int_equal(list("/m"), 0);
}

/* ---- the check of an overwrite ---- */

enum { IN_PLACE, BY_RENAME, BY_MOVE, AFTER_REMOVAL, IN_MOVED_DIRECTORY, WAYS };

static void store_old_files(void)
{
	create("d", S_IFDIR | 0755, false);
	write_file("d/f", 1, 10, BOTH);
	write_file("d/stored", 2, 20, BOTH);
	persist("");
}

/* Returns the path of the new file. */
static const char *overwrite(unsigned way)
{
	const char *path = way == IN_MOVED_DIRECTORY ? "e/f" : "d/f";

	if (way == IN_MOVED_DIRECTORY)
		move("d", "e");
	if (way == AFTER_REMOVAL) {
		write_file("d/other", 1, 10, BOTH); /* It holds the removal. */
		take_away(path, REMOVE_FILE);
	}
	if (way != BY_MOVE)
		write_file(way == BY_RENAME ? "d/tmp" : path, 2, 20, BOTH);
	if (way == BY_MOVE || way == BY_RENAME)
		move(way == BY_MOVE ? "d/stored" : "d/tmp", path);
	return path;
}

static void an_old_change_is_no_conflict(void **state)
{
	for (unsigned way = 0; way < WAYS; way++) {
		const char *path;

		start_variant(state, way);
		store_old_files();
		theirs("d/f");
		run(OLD_MS);
		set_latency(500);
		path = overwrite(way);
		persist("");
		assert_stored(path, 2, 20);
		assert_false(has_conflict());
	}
}

static void a_change_after_the_check_survives(void **state)
{
	for (unsigned way = 0; way < IN_MOVED_DIRECTORY; way++) {
		start_variant(state, way);
		store_old_files();
		theirs("d/f");
		run(OLD_MS);
		overwrite(way);
		run(100);
		theirs("d/f");
		persist("");
		assert_true(is_theirs("d/f") && has_conflict());
	}
}

static void a_late_answer_is_ignored(void **state)
{
	start_variant(state, 0);
	store_old_files();
	run(OLD_MS);
	set_latency(2500);
	overwrite(IN_PLACE);
	run(2200);
	theirs("d/f");
	persist("");
	assert_true(is_theirs("d/f") && has_conflict());
}

/* The put of the new file overtakes the removal of the old one. */
static void create_again_exclusively(void)
{
	write_file("d/other", 1, 10, BOTH); /* It holds the removal. */
	take_away("d/f", REMOVE_FILE);
	create_exclusively("d/f");
	write_file("d/f", 2, 20, BOTH);
}

static void an_exclusive_create_after_a_removal_is_an_overwrite(void **state)
{
	start_variant(state, 0);
	store_old_files();
	create_again_exclusively();
	persist("");
	assert_stored("d/f", 2, 20);
	assert_false(has_conflict());
	create_again_exclusively();
	run(100);
	theirs("d/f");
	persist("");
	assert_true(is_theirs("d/f") && has_conflict());
}

static void on_finalized(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static void finalize(uint32_t format)
{
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(upgrade), &f.pending,
		 &(struct upgrade_request){ .format = format }, on_finalized);
	assert_int_equal(await(), 0);
}

typeof(migration_begin) __real_migration_begin, __wrap_migration_begin;

/* Lets a test make the pending changes of a cluster that is not migrated. */
void __wrap_migration_begin(struct master *m, migration_done *done)
{
	if (old_format)
		done(m, 0, NULL);
	else
		__real_migration_begin(m, done);
}

static void a_removal_from_before_the_upgrade_is_no_conflict(void **state)
{
	enum { LARGE = 2 << 20 };

	for (unsigned tree = 0; tree < 2; tree++) {
		start_variant(state, tree);
		finalize(FORMAT_0_9);
		store_old_files();
		write_file("other", 1, 10, BOTH); /* It holds the removal. */
		take_away(tree ? "d" : "d/f", REMOVE_ALL);
		if (tree)
			create("d", S_IFDIR | 0755, false);
		write_file("d/f", 2, LARGE, BOTH);
		finalize(FORMAT_0_10);
		persist("");
		assert_stored("d/f", 2, LARGE);
		assert_false(has_conflict());
	}
}

/* Returns the requests that were made before the upload could begin. */
static uint64_t checks_of_overwrite(void)
{
	const uint64_t before = bucket()->stats;
	uint64_t checks;

	write_file("d/f", 0, 0, BOTH); /* as a shell's redirection does */
	run(100);
	overwrite(IN_PLACE);
	run(100);
	checks = bucket()->stats - before;
	persist("");
	return checks;
}

static void only_an_old_version_is_checked(void **state)
{
	start_variant(state, 0);
	store_old_files();
	run(OLD_MS);
	assert_int_equal(checks_of_overwrite(), 1);
	assert_int_equal(checks_of_overwrite(), 0);
	run(OLD_MS);
	assert_int_equal(list_after("/m/d", 0, 0, true), 0);
	assert_int_equal(checks_of_overwrite(), 0);
	run(OLD_MS);
	assert_int_equal(stat_path("/m/d/f", true), 0);
	assert_int_equal(checks_of_overwrite(), 0);
}

static void a_removal_gets_no_check(void **state)
{
	start_variant(state, 0);
	store_old_files();
	theirs("d/f");
	run(OLD_MS);
	take_away("d/f", REMOVE_FILE);
	persist("");
	assert_true(is_theirs("d/f"));
	assert_non_null(strstr(warnings(), "/m/d/f was not removed"));
	run(SOON_MS);
	take_away("d/f", REMOVE_FILE);
	persist("");
	assert_false(bucket_has("d/f"));
	assert_null(strstr(warnings(), "not removed"));
}

static void checks_of_a_silent_storage_are_bounded(void **state)
{
	char path[32];
	uint64_t before;

	start_variant(state, 0);
	for (unsigned round = 0; round < 2; round++) {
		run(OLD_MS);
		fake_ufs_hold(f.bucket, round);
		before = bucket()->stats;
		for (unsigned i = 0; i < 300; i++) {
			snprintf(path, sizeof(path), "%u", i);
			write_file(path, round, 10, FIRST);
		}
		run(100);
		assert_true(!round || bucket()->stats - before <= 128);
		run(SOON_MS);
		fake_ufs_hold(f.bucket, false);
		persist("");
	}
	assert_stored("299", 1, 10);
	assert_false(has_conflict());
}

/* ---- removals behind a conflict ---- */

static uint64_t upload_ms(void *, const char *path, uint64_t)
{
	return strstr(path, "2/shard") ? SLOW_MS : 0;
}

static void save(unsigned step)
{
	char path[32];

	snprintf(path, sizeof(path), "%u", step);
	create(path, S_IFDIR | 0755, false);
	snprintf(path, sizeof(path), "%u/shard", step);
	write_file(path, step, 1000, BOTH);
	write_file("latest", step, 4, BOTH);
}

/* The shard or the pointer conflicts.  The removal is of a tree or of its
 * files, and in the same step or in a later one. */
static void the_previous_checkpoint_stays(void **state)
{
	for (unsigned i = 0; i < 8; i++) {
		start_variant(state, i);
		save(1);
		persist("");
		fake_ufs_observe(f.bucket, (struct fake_ufs_observer){
						   .upload_ms = upload_ms });
		save(2);
		theirs(i & 1 ? "2/shard" : "latest");
		run(i & 2 ? SOON_MS : 0);
		if (i & 4)
			take_away("1/shard", REMOVE_FILE);
		take_away("1", i & 4 ? REMOVE_DIRECTORY : REMOVE_ALL);
		persist("");
		assert_true(has_conflict());
		assert_stored("1/shard", 1, 1000);
		assert_non_null(strstr(warnings(), "/m/1 was not removed"));

		save(3);
		take_away("2", REMOVE_ALL);
		persist("");
		assert_stored("latest", 3, 4);
		assert_false(bucket_has("2/shard"));
		run(SOON_MS);
		assert_int_equal(stat_path("/m/1/shard", false), 0);
	}
}

static void no_failover_revives_a_removal(void **state)
{
	for (unsigned i = 0; i < 20; i++) {
		start_variant(state, i);
		save(1);
		persist("");
		set_latency(20);
		save(2);
		theirs("latest");
		take_away("1", REMOVE_ALL);
		while (!bucket_has("2/shard"))
			run(1);
		run(10 * (uint64_t)i);
		master_again();
		persist("");
		assert_true(is_theirs("latest"));
		assert_stored("1/shard", 1, 1000);
	}
}

static void a_removal_that_frees_a_name_proceeds(void **state)
{
	start_variant(state, 0);
	write_file("a", 1, 10, BOTH);
	write_file("b", 1, 10, BOTH);
	persist("");
	write_file("new", 2, 10, BOTH);
	theirs("new");
	take_away("a", REMOVE_FILE);
	take_away("b", REMOVE_FILE);
	write_file("a", 2, 10, BOTH);
	create("b", S_IFDIR | 0755, false);
	write_file("b/f", 2, 10, BOTH);
	persist("");
	assert_stored("a", 2, 10);
	assert_stored("b/f", 2, 10);
	assert_null(strstr(warnings(), "not removed"));
}

/* The job renames or removes the shard during its upload, so it gets no
 * conflict name.  The removal then waits for the file that takes its place. */
static void a_conflict_at_a_left_name_drops_no_removal(void **state)
{
	for (unsigned removes = 0; removes < 2; removes++) {
		start_variant(state, removes);
		save(1);
		persist("");
		fake_ufs_observe(f.bucket, (struct fake_ufs_observer){
						   .upload_ms = upload_ms });
		save(2);
		theirs("2/shard");
		take_away("1", REMOVE_ALL);
		run(SLOW_MS / 2);
		if (removes) {
			take_away("2/shard", REMOVE_FILE);
			write_file("2/shard2", 2, 1000, BOTH);
		} else {
			move("2/shard", "2/shard2");
		}
		for (unsigned ms = 0; ms < LONG_MS && bucket_has("1/shard");
		     ms++)
			run(1);
		assert_stored("2/shard2", 2, 1000);
		persist("");
		assert_true(is_theirs("2/shard"));
		assert_false(has_conflict() || bucket_has("1/shard"));
	}
}

static void the_removals_of_other_writers_proceed(void **state)
{
	start_variant(state, 0);
	create("other", S_IFDIR | 0755, false);
	write_file("other/old", 1, 10, BOTH);
	store_old_files();
	write_file("d/f", 2, 10, BOTH);
	theirs("d/f");
	writer_number = 1;
	take_away("other/old", REMOVE_FILE);
	run(LONG_MS);
	assert_true(has_conflict());
	assert_false(bucket_has("other/old"));
}

TEST_MAIN(FLAT(an_old_change_is_no_conflict),
	  FLAT(a_change_after_the_check_survives),
	  FLAT(a_late_answer_is_ignored), FLAT(only_an_old_version_is_checked),
	  FLAT(an_exclusive_create_after_a_removal_is_an_overwrite),
	  TEST_OLD_WITH(a_removal_from_before_the_upgrade_is_no_conflict,
			setup_flat, teardown_workers),
	  FLAT(a_removal_gets_no_check),
	  FLAT(checks_of_a_silent_storage_are_bounded),
	  FLAT(the_previous_checkpoint_stays),
	  FLAT(no_failover_revives_a_removal),
	  FLAT(a_removal_that_frees_a_name_proceeds),
	  FLAT(a_conflict_at_a_left_name_drops_no_removal),
	  FLAT(the_removals_of_other_writers_proceed))
