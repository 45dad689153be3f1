/* Tests changes that the storage will never accept. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/refusals.h"
#include "master/state/state.h"

enum { SIZE = 10, LATER_MS = 20000 };

static struct namespace *tree(void)
{
	return journal_namespace(f.master.master->journal);
}

/* Requests are slow, so that later changes queue up behind a refused one. */
static void set_faults_with(int code)
{
	const struct fake_ufs_faults faults = {
		.min_ms = 100,
		.max_ms = 100,
		.code = code,
		.archived = "cold",
		.locked = "locked",
	};

	fake_ufs_set(f.bucket, &faults);
}

static void set_faults(void)
{
	set_faults_with(ERR_REFUSED);
}

static void store_run(void)
{
	create("run", S_IFDIR | 0755, false);
	write_file("run/a", 1, SIZE, FIRST);
	write_file("run/cold", 2, SIZE, FIRST);
	persist("");
	set_faults();
}

/* Counts the files that listings show, and asserts that each is stored. */
static size_t count_files(const char *dir)
{
	char names[ARRAY_SIZE(f.names)][sizeof(f.names[0])], path[1024];
	size_t n, files = 0;

	assert_int_equal(list(dir), 0);
	n = f.n;
	memcpy(names, f.names, sizeof(names));
	for (size_t i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "%.200s/%.31s", dir, names[i]);
		assert_int_equal(stat_path(path, false), 0);
		if (S_ISDIR(f.mode))
			files += count_files(path);
		else if (bucket_has(path + strlen("/m/")))
			files++;
		else
			fail_msg("%s is not among %s", path, bucket_paths());
	}
	return files;
}

/* All operations end, and the namespace then shows exactly the bucket. */
static void assert_settles(void)
{
	size_t objects = 0;
	const char *path;

	run(LATER_MS);
	assert_int_equal(persist_ops_totals(tree()).made,
			 persist_ops_totals(tree()).settled);
	for (size_t i = 0; (path = fake_ufs_path(f.bucket, i)); i++)
		objects += path[strlen(path) - 1] != '/';
	assert_int_equal(count_files("/m"), objects);
}

static void a_refused_upload_is_kept_and_reported(void **)
{
	set_faults();
	write_file("locked", 1, SIZE, BOTH);
	assert_int_equal(try_persist("locked", false), ERR_REFUSED);
	master_again();
	run(LATER_MS);
	assert_int_equal(bucket()->puts, 1);
	assert_int_equal(persistence("locked"), NOT_PERSISTED);
	assert_non_null(strstr(warnings(), "refused to store /m/locked: "));

	assert_int_equal(try_persist("", true), ERR_REFUSED);
	assert_int_equal(bucket()->puts, 2);
	write_file("locked", 2, SIZE, BOTH);
	run(LATER_MS);
	assert_int_equal(bucket()->puts, 3);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	assert_int_equal(try_persist("", true), 0);
	assert_stored("locked", 2, SIZE);
	assert_null(strstr(warnings(), "refused"));
}

static void other_errors_are_never_final(void **)
{
	static const int codes[] = { -EACCES, -EPERM,  -EDQUOT, -ENOSPC,
				     -EROFS,  -EINVAL, -EIO };

	for (size_t i = 0; i < ARRAY_SIZE(codes); i++) {
		write_file("a", i + 1, SIZE, FIRST);
		fake_ufs_fail(f.bucket, 0, 8, codes[i]);
		persist("a");
		assert_stored("a", i + 1, SIZE);
	}
	assert_int_equal(refusals_count(tree()), 0);
}

static void a_refused_upload_keeps_the_version_at_its_old_name(void **)
{
	store_run();
	write_file("run/a", 3, SIZE, FIRST);
	move("run/a", "run/locked");
	run(LATER_MS);
	assert_stored("run/a", 1, SIZE);
	move("run/locked", "run/b");
	assert_settles();
	assert_stored("run/b", 3, SIZE);
}

static void the_rest_of_a_directory_is_moved(void **)
{
	store_run();
	move("run", "old");
	create("run", S_IFDIR | 0755, false);
	write_file("run/c", 3, SIZE, FIRST);
	write_file("old/b", 4, SIZE, FIRST);
	move("old", "older");
	assert_int_equal(try_persist("", false), ERR_REFUSED);
	master_again();
	assert_settles();
	assert_string_equal(bucket_paths(), "older/a older/b run/c run/cold ");
	assert_stored("older/b", 4, SIZE);
	assert_int_equal(bucket()->copies, 4);
	assert_non_null(strstr(warnings(), "refused to rename /m/run: "));
}

/* The move leaves run/a for the put to replace, so it is a leftover too. */
static void a_refused_move_keeps_the_source_that_it_has_spared(void **)
{
	store_run();
	move("run", "old");
	create("run", S_IFDIR | 0755, false);
	write_file("run/a", 3, SIZE, FIRST);
	write_file("old/b", 4, SIZE, FIRST);
	move("old", "older");
	assert_int_equal(try_persist("", false), ERR_REFUSED);
	assert_settles();
	assert_stored("older/a", 1, SIZE);
	assert_stored("run/a", 1, SIZE);
	assert_non_null(strstr(bucket_paths(), "run/a.conflict-"));
}

static void queued_removals_spare_a_leftover(void **)
{
	store_run();
	move("run/cold", "new");
	take_away("run", REMOVE_ALL);
	take_away("new", REMOVE_FILE);
	assert_settles();
	assert_stored("run/cold", 2, SIZE);
	take_away("run", REMOVE_ALL);
	assert_settles();
	assert_string_equal(bucket_paths(), "");
	assert_null(strstr(warnings(), "refused"));
}

static void a_new_file_does_not_replace_a_leftover(void **)
{
	store_run();
	move("run/cold", "new");
	create("run/cold", S_IFREG | 0644, true);
	run(LATER_MS);
	write_file("run/tmp", 3, SIZE, FIRST);
	move("run/tmp", "run/cold");
	assert_settles();
	assert_stored("run/cold", 2, SIZE);
	assert_non_null(strstr(bucket_paths(), "run/cold.conflict-"));
}

static void a_refused_exchange_keeps_both_files(void **)
{
	store_run();
	exchange("run/cold", "run/a");
	assert_settles();
	assert_stored("run/a", 1, SIZE);
	assert_stored("run/cold", 2, SIZE);
}

static void a_half_done_exchange_keeps_both_files(void **)
{
	store_run();
	exchange("run/a", "run/cold");
	assert_settles();
	assert_stored("run/cold", 2, SIZE);
	assert_int_equal(count_files("/m"), 2);
}

static void a_refused_link_keeps_the_last_object(void **)
{
	store_run();
	hard_link("run/a", "locked");
	run(LATER_MS);
	assert_int_equal(persistence("locked"), NOT_PERSISTED);
	take_away("run/a", REMOVE_FILE);
	assert_settles();
	assert_stored("run/a", 1, SIZE);
}

static void a_link_to_a_refused_name_is_undone(void **)
{
	store_run();
	move("run/a", "locked");
	hard_link("locked", "b");
	assert_settles();
	assert_stored("run/a", 1, SIZE);
}

static void later_changes_stay_behind_a_refused_upload(void **)
{
	store_run();
	create("run/2", S_IFDIR | 0755, false);
	write_file("run/2/locked", 3, 1000, BOTH);
	write_file("run/2/_SUCCESS", 4, SIZE, BOTH);
	write_file("run/latest", 5, SIZE, BOTH);
	take_away("run/a", REMOVE_FILE);
	for (int term = 0; term < 2; term++) {
		run(LATER_MS);
		assert_string_equal(bucket_paths(), "run/a run/cold ");
		assert_int_equal(try_persist("run", true), ERR_REFUSED);
		assert_false(persist_once("run/latest", true, 0).done);
		assert_non_null(strstr(f.text, "refused"));
		master_again();
	}
	run(LATER_MS);
	write_file("run/unrelated", 6, SIZE, BOTH);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	run(LATER_MS);
	assert_string_equal(bucket_paths(), "run/a run/cold run/unrelated ");
	write_file("run/2/locked", 7, 1000, BOTH);
	assert_settles();
	assert_stored("run/latest", 5, SIZE);
	assert_false(bucket_has("run/a"));
}

static void only_locked_files_survive_a_removal(void **)
{
	create("d", S_IFDIR | 0755, false);
	write_file("d/a", 1, SIZE, FIRST);
	write_file("d/locked", 2, SIZE, FIRST);
	write_file("locked", 3, SIZE, FIRST);
	store_run();
	take_away("d", REMOVE_ALL);
	take_away("run/a", REMOVE_FILE);
	take_away("locked", REMOVE_FILE);
	take_away("run/cold", REMOVE_FILE);
	assert_settles();
	assert_string_equal(bucket_paths(), "d/locked locked ");
}

static bool exists(const char *path)
{
	char whole[64];

	snprintf(whole, sizeof(whole), "/m/%s", path);
	return stat_path(whole, false) == 0;
}

static void change_at_random(unsigned *seed, size_t length)
{
	static const char *const dirs[] = { "run", "run", "old", "tmp" };
	const char *dir = dirs[rand_r(seed) % 4], *to = dirs[rand_r(seed) % 4];
	const int choice = rand_r(seed) % 8;
	char file[32], other[32];

	snprintf(file, sizeof(file), "%s/%s", dir,
		 rand_r(seed) % 2 ? "a" : "cold");
	snprintf(other, sizeof(other), "%s/cold", to);
	if (!exists(dir))
		create(dir, S_IFDIR | 0755, false);
	else if (choice == 0)
		take_away(dir, REMOVE_ALL);
	else if (choice == 1)
		(void)try_move(dir, to, false);
	else if (choice == 2)
		run(SOON_MS);
	else if (choice == 3 || !exists(file))
		write_file(file, 3, length, FIRST);
	else if (choice == 4)
		take_away(file, REMOVE_FILE);
	else
		(void)try_move(file, other, false);
}

/* Each write has its own length.  These return sets of lengths, as bits. */
static uint64_t visible_lengths(void)
{
	static const char *const files[] = {
		"run/a", "run/cold", "old/a", "old/cold", "tmp/a", "tmp/cold"
	};
	uint64_t lengths = 0;

	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (exists(files[i]))
			lengths |= UINT64_C(1) << f.length;
	return lengths;
}

static uint64_t stored_lengths(void)
{
	uint64_t lengths = 0;
	struct ufs_stat st;
	const char *path;

	for (size_t i = 0; (path = fake_ufs_path(f.bucket, i)); i++)
		if (fake_ufs_stat(f.bucket, path, &st) == 0)
			lengths |= UINT64_C(1) << st.size;
	return lengths;
}

static void no_queued_change_destroys_a_leftover(void **state)
{
	uint64_t written;

	for (unsigned i = 0, seed; i < 250; i += 10) {
		setup_flat(state);
		store_run();
		assert_settles();
		set_faults_with(-EIO);
		move("run", "old");
		seed = i;
		for (unsigned n = 0; n < 20; n++)
			change_at_random(&seed, SIZE + 1 + n);
		written = visible_lengths();
		set_faults(); /* Until now, the first move was retried. */
		run(LATER_MS);
		assert_settles();
		assert_stored("run/cold", 2, SIZE);
		assert_int_equal(written & ~stored_lengths(), 0);
		teardown_workers(state);
	}
}

TEST_MAIN(FLAT(a_refused_upload_is_kept_and_reported),
	  FLAT(other_errors_are_never_final),
	  FLAT(a_refused_upload_keeps_the_version_at_its_old_name),
	  FLAT(the_rest_of_a_directory_is_moved),
	  FLAT(a_refused_move_keeps_the_source_that_it_has_spared),
	  FLAT(queued_removals_spare_a_leftover),
	  DIRS(queued_removals_spare_a_leftover),
	  FLAT(a_new_file_does_not_replace_a_leftover),
	  DIRS(a_new_file_does_not_replace_a_leftover),
	  FLAT(a_refused_exchange_keeps_both_files),
	  DIRS(a_refused_exchange_keeps_both_files),
	  FLAT(a_half_done_exchange_keeps_both_files),
	  FLAT(a_refused_link_keeps_the_last_object),
	  FLAT(a_link_to_a_refused_name_is_undone),
	  FLAT(later_changes_stay_behind_a_refused_upload),
	  FLAT(only_locked_files_survive_a_removal),
	  cmocka_unit_test(no_queued_change_destroys_a_leftover))
