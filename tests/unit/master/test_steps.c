/*
 * Tests what the steps of write-back do in the newest format: staging, new
 * leaders, the limits for new directories, and independent writers.
 */

#include "persist_fixture.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/persist_ops.h"
#include "core/temp_name.h"
#include "wire/format.h"

enum { STEP_WAIT_MS = 120000 };
enum { LARGE = 1 << 20, LONG_MS = 40000, TRIP_MS = 100 };
/* The upload of a file of this size takes LONG_MS, whatever its name. */
enum { HEAVY = LARGE + 1 };

/* The bucket must have one of these names after each of its changes. */
static const char *const *either;

static uint64_t upload_ms(void *, const char *path, uint64_t size)
{
	return strstr(path, "stuck")  ? 100 * LONG_MS
	       : size == HEAVY        ? LONG_MS
	       : strstr(path, "slow") ? 10000
				      : 0;
}

static void on_changed(void *, const char *)
{
	assert_true(!either || bucket_has(either[0]) || bucket_has(either[1]));
}

static void start(void)
{
	either = NULL;
	assert_int_equal(list("/m"), 0);
	fake_ufs_observe(f.bucket, (struct fake_ufs_observer){ NULL, upload_ms,
							       on_changed });
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .min_ms = TRIP_MS,
							  .max_ms = TRIP_MS });
}

static void make_dir(const char *path)
{
	create(path, S_IFDIR | 0755, false);
}

static const char *numbered(const char *prefix, unsigned number)
{
	static char path[64];

	snprintf(path, sizeof(path), "%s%u", prefix, number);
	return path;
}

static void await_publishing(void)
{
	const uint64_t before = bucket()->publishes;

	for (unsigned ms = 0; bucket()->publishes == before; ms += 10) {
		assert_in_range(ms, 0, LONG_MS);
		run(10);
	}
}

/* Saves into tmp, and replaces the directory last by it. */
static void save(unsigned version)
{
	make_dir("tmp");
	write_file("tmp/slow", version, LARGE, FIRST);
	create_exclusively("tmp/config");
	write_file("tmp/config", version, 10, FIRST);
	write_file("tmp/state", version, 10, FIRST);
	if (version > 1) {
		take_away("last/slow", REMOVE_FILE);
		take_away("last/config", REMOVE_FILE);
		take_away("last/state", REMOVE_FILE);
		take_away("last", REMOVE_DIRECTORY);
	}
	move("tmp", "last");
}

static void assert_saved(unsigned version)
{
	assert_stored("last/slow", version, LARGE);
	assert_stored("last/config", version, 10);
	assert_stored("last/state", version, 10);
	assert_int_equal(bucket()->staged, 0);
}

/* ---- staging ---- */

static void many_files_are_published_in_few_trips(void **)
{
	start();
	make_dir("d");
	write_file("d/config", 1, 10, FIRST);
	for (unsigned i = 0; i < 100; i++)
		write_file(numbered(i % 2 ? "d/slow" : "d/", i), i, LARGE,
			   FIRST);
	run(SOON_MS);
	assert_string_equal(bucket_paths(), "");
	await_publishing();
	run(20 * TRIP_MS);
	for (unsigned i = 0; i < 100; i++)
		assert_true(bucket_has(numbered(i % 2 ? "d/slow" : "d/", i)));
	assert_true(bucket_has("d/config"));
}

static void outdated_saves_are_skipped(void **)
{
	start();
	save(1);
	persist("");
	for (unsigned i = 2; i <= 40; i++) {
		save(i);
		run(1000);
	}
	persist("");
	assert_saved(40);
	assert_in_range(bucket()->bytes_put / LARGE, 3, 5);
	assert_int_equal(bucket()->removes + bucket()->copies, 0);
}

/* Writes a save of one heavy file with pauses, and renames it to `name`. */
static void save_with_pauses(unsigned version, unsigned pause_ms,
			     const char *old, const char *name)
{
	make_dir("tmp");
	write_file("tmp/config", version, 10, FIRST);
	run(pause_ms);
	make_dir("tmp/rank");
	write_file("tmp/rank/model", version, HEAVY, FIRST);
	run(pause_ms);
	if (version > 1)
		take_away(old, REMOVE_ALL);
	run(pause_ms);
	move("tmp", name);
}

/* The uploads take as long as three to five saves. */
static void saves_with_pauses_are_stored(void **state)
{
	for (unsigned i = 0; i < 4; i++) {
		const unsigned pause_ms = i % 2 ? 2500 : 4500;
		const bool is_numbered = i / 2;
		char old[16] = "last", name[16] = "last", path[32];

		print_message("# variant %u\n", i);
		setup_flat(state);
		start();
		for (unsigned n = 1; n <= 18; n++) {
			memcpy(old, name, sizeof(old));
			if (is_numbered)
				snprintf(name, sizeof(name), "step-%u", n);
			save_with_pauses(n, pause_ms, old, name);
		}
		run(18 * LONG_MS);
		snprintf(path, sizeof(path), "%s/rank/model", name);
		assert_stored(path, 18, HEAVY);
		assert_in_range(bucket()->bytes_put / LARGE, 1, 18);
		teardown_workers(state);
	}
}

static void a_rotation_delays_no_other_tree(void **)
{
	start();
	make_dir("run");
	write_file("run/old", 1, 10, FIRST);
	persist("");
	write_file("run/stuck", 1, LARGE, FIRST);
	take_away("run/old", REMOVE_FILE);
	run(SOON_MS);
	make_dir("other");
	write_file("other/result", 1, 10, FIRST);
	run(SOON_MS);
	assert_string_equal(bucket_paths(), "other/result run/old ");
}

/* The put of d/b is released while its directory waits for the move.  The step
 * of the move is then reopened, and merges with that of the put. */
static void a_step_does_not_wait_for_itself(void **)
{
	start();
	make_dir("d");
	write_file("d/a", 1, 10, SECOND);
	persist("");
	write_file("model", 1, HEAVY, FIRST);
	move("d", "old");
	run(SOON_MS);
	writer_number++;
	make_dir("d");
	write_file("d/a", 2, 10, SECOND);
	run(SOON_MS);
	write_file("d/b", 2, LARGE, SECOND);
	run(SOON_MS);
	write_file("model", 2, LARGE, SECOND);
	worker_crash(0);
	run(LONG_MS);
	assert_string_equal(bucket_paths(), "d/a d/b model old/a ");
}

/* The renamed file is removed before it is stored, so its move does nothing. */
static void a_removal_makes_no_way_for_a_skipped_file(void **)
{
	start();
	write_file("best", 1, LARGE, FIRST);
	persist("");
	either = (const char *const[]){ "best", "next" };
	write_file("next", 2, HEAVY, FIRST);
	run(SOON_MS);
	take_away("best", REMOVE_FILE);
	move("next", "best");
	take_away("best", REMOVE_FILE);
	run(500);
	write_file("next", 3, 10, FIRST);
	run(2 * LONG_MS);
	assert_string_equal(bucket_paths(), "next ");
	assert_stored("next", 3, 10);
}

static uint64_t count_ended(void)
{
	return persist_ops_totals(master_namespace(f.master.master)).ended;
}

/* The move overtakes the first removal, so the old leader may have started it.
 * A late attempt would take the job's next file of that name. */
static void a_move_that_may_have_overtaken_is_fenced(void **)
{
	uint64_t ended;

	start();
	write_file("a", 1, 10, FIRST);
	write_file("x", 1, 10, FIRST);
	persist("");
	write_file("busy", 1, 10, FIRST);
	take_away("x", REMOVE_FILE);
	move("a", "x");
	take_away("x", REMOVE_FILE);
	write_file("x", 2, 10, FIRST);
	for (unsigned ms = 0; !bucket_has("busy"); ms += 10) {
		assert_in_range(ms, 0, LONG_MS);
		run(10);
	}
	run(TRIP_MS / 2);
	master_again();
	ended = count_ended();
	run(FENCED_MS / 2);
	assert_int_equal(count_ended(), ended);
	write_file("a", 2, 10, FIRST);
	persist("");
	assert_stored("a", 2, 10);
	assert_stored("x", 2, 10);
}

/* The job keeps the previous save as a hard link.  A name that was never stored
 * has no readers in the storage for which a step would have to wait. */
static void replaced_links_delay_no_step(void **)
{
	uint64_t size = 0;

	start();
	write_file("last", 1, 1, FIRST);
	hard_link("last", "previous");
	persist("");
	for (unsigned i = 2; i <= 60; i++) {
		take_away("previous", REMOVE_FILE);
		hard_link("last", "previous");
		write_file("tmp", i, i, FIRST);
		move("tmp", "last");
		run(1000);
	}
	assert_true(fake_ufs_content(f.bucket, "last", &size));
	assert_in_range(size, 30, 60);
}

/* The job's next save is lost, and must not keep this one from completing. */
static void publishing_outlives_its_worker_and_leader(void **state)
{
	for (unsigned ms = 0; ms <= 3 * TRIP_MS; ms += TRIP_MS / 2) {
		print_message("# after %u ms\n", ms);
		setup_flat(state);
		start();
		save(1);
		persist("");
		save(2);
		run(SOON_MS);
		save(3);
		await_publishing();
		run(ms);
		worker_crash(0);
		master_again();
		run(LONG_MS);
		assert_saved(2);
		teardown_workers(state);
	}
}

/* The removal makes way, so the rest of the step only adds files.  The job has
 * removed those by then. */
static void a_new_leader_completes_what_has_begun(void **state)
{
	for (unsigned ms = 0; ms <= 8 * TRIP_MS; ms += TRIP_MS) {
		print_message("# after %u ms\n", ms);
		setup_directories(state);
		start();
		make_dir("d");
		write_file("d/old", 1, 10, FIRST);
		persist("");
		write_file("slow", 1, LARGE, FIRST);
		take_away("d", REMOVE_ALL);
		make_dir("d");
		write_file("d/a", 2, 10, FIRST);
		write_file("d/b", 2, 10, FIRST);
		write_file("d/c", 2, 10, FIRST);
		write_file("latest", 2, 10, FIRST);
		take_away("latest", REMOVE_FILE);
		run(SOON_MS);
		write_file("stuck", 1, LARGE, FIRST);
		take_away("d", REMOVE_ALL);
		await_publishing();
		run(ms);
		master_again();
		run(LONG_MS);
		assert_stored("d/a", 2, 10);
		assert_stored("d/c", 2, 10);
		teardown_workers(state);
	}
}

/* The first worker is lost `ms` after the second save has begun to appear.  The
 * job has overwritten its files again by then. */
static void overwrite_until_a_loss(bool has_link, unsigned ms)
{
	start();
	for (unsigned version = 1; version <= 3; version++) {
		write_file("slow", version, LARGE, FIRST);
		write_file("config", version, 10, FIRST);
		if (version == 1 && has_link)
			hard_link("config", "link");
		if (version == 1)
			persist("");
		else
			run(SOON_MS);
	}
	await_publishing();
	run(ms);
	worker_crash(0);
	run(LONG_MS);
	assert_stored("slow", 2, LARGE);
	assert_stored(has_link ? "link" : "config", 2, 10);
}

static void the_last_file_of_a_step_is_not_given_up(void **state)
{
	for (unsigned i = 0; i < 8; i++) {
		setup_flat(state);
		overwrite_until_a_loss(i % 2, i / 2 * TRIP_MS / 2);
		teardown_workers(state);
	}
}

static void a_lock_file_causes_no_staging(void **)
{
	start();
	make_dir("d");
	write_file("lock", 1, 1, FIRST);
	write_file("d/a", 1, 10, FIRST);
	write_file("d/b", 1, 10, FIRST);
	take_away("lock", REMOVE_FILE);
	run(2 * SOON_MS);
	assert_string_equal(bucket_paths(), "d/a d/b ");
	assert_int_equal(bucket()->stages, 0);
}

static void an_expired_upload_is_repeated(void **)
{
	start();
	save(1);
	persist("");
	save(2);
	run(SOON_MS);
	assert_int_not_equal(bucket()->staged, 0);
	fake_ufs_expire_staged(f.bucket);
	persist("");
	assert_saved(2);
}

static void uploads_of_a_removed_directory_are_aborted(void **)
{
	start();
	make_dir("d");
	write_file("d/a", 1, LARGE, FIRST);
	write_file("d/stuck", 1, LARGE, FIRST);
	run(SOON_MS);
	assert_int_equal(bucket()->staged, 1);
	master_again();
	take_away("d", REMOVE_ALL);
	persist("");
	assert_int_equal(bucket()->staged, 0);
	assert_string_equal(bucket_paths(), "");
}

static void a_marker_of_a_skipped_save_waits(void **)
{
	start();
	write_file("0", 1, 1000, SECOND);
	persist("");
	write_file("1", 1, 1000, FIRST);
	write_file("1.done", 1, 1, SECOND);
	take_away("0", REMOVE_FILE);
	write_file("2", 2, LARGE, FIRST);
	take_away("1", REMOVE_FILE);
	worker_crash(0);
	run(LONG_MS);
	assert_string_equal(bucket_paths(), "0 ");
}

/* ---- new directories ---- */

static void an_open_file_is_no_pause(void **)
{
	uint64_t ino;

	start();
	make_dir("d");
	write_file("d/config", 1, 10, FIRST);
	ino = create("d/model", S_IFREG | 0644, true);
	run(LONG_MS);
	commit(ino, 1, 10, FIRST, WRITE_ASYNC_THROUGH);
	run(1500);
	assert_string_equal(bucket_paths(), "");
	create("d/forgotten", S_IFREG | 0644, true);
	run(STEP_WAIT_MS - LONG_MS - SOON_MS);
	assert_string_equal(bucket_paths(), "");
	run(2 * SOON_MS);
	assert_string_equal(bucket_paths(), "d/config d/model ");
}

static void an_endless_directory_is_published(void **)
{
	start();
	make_dir("d");
	for (unsigned i = 0; i < 140; i++) {
		write_file(numbered("d/", i), i, 10, FIRST);
		run(1000);
		assert_true(i > 115 || !bucket_has("d/0"));
	}
	assert_true(bucket_has("d/0") && bucket_has("d/130"));
}

/* The move is ready, but follows the uploads, and one of those is lost. */
static void a_waiting_move_publishes_no_directory(void **)
{
	start();
	write_file("stored", 1, 10, SECOND);
	persist("");
	make_dir("d");
	write_file("d/stuck", 1, LARGE, FIRST);
	write_file("d/b", 1, LARGE, SECOND);
	run(SOON_MS);
	move("stored", "d/moved");
	run(SOON_MS);
	worker_crash(0);
	run(2 * LONG_MS);
	assert_string_equal(bucket_paths(), "stored ");
}

static void an_awaited_file_leaves_its_step(void **)
{
	start();
	make_dir("d");
	write_file("d/stuck", 1, LARGE, FIRST);
	write_file("d/a", 1, LARGE, FIRST);
	write_file("d/b", 1, LARGE, FIRST);
	assert_in_range(persist("d/a"), 0, 3 * TRIP_MS);
	run(SOON_MS);
	assert_in_range(persist("d/b"), 0, 3 * TRIP_MS);
}

/* ---- several writers ---- */

static void rotate(const char *dir, const char *name, unsigned workers)
{
	char path[32];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	write_file(path, 2, 10, workers);
	snprintf(path, sizeof(path), "%s/old", dir);
	take_away(path, REMOVE_FILE);
	writer_number++;
}

static void sibling_jobs_stay_apart_under_a_new_leader(void **)
{
	start();
	make_dir("a");
	make_dir("b");
	write_file("a/old", 1, 10, SECOND);
	write_file("b/old", 1, 10, SECOND);
	write_file("status", 1, 10, SECOND);
	persist("");
	rotate("a", "stuck", FIRST);
	rotate("b", "slow", SECOND);
	write_file("status", 2, 10, SECOND);
	worker_crash(0);
	master_again();
	run(LONG_MS);
	assert_string_equal(bucket_paths(), "a/old b/slow status ");
	assert_stored("status", 1, 10);
}

/* Save n is that of writer n % 2, and its model stays open until save n + 1 has
 * begun.  So one directory is unfinished at any moment. */
static void overlapping_saves_are_stored(void **)
{
	enum { SAVE_MS = 5000, LAG_SAVES = 32 };
	uint64_t models[2] = { 0 };
	unsigned stored = 0;
	char path[32];

	start();
	for (unsigned n = 0; n < 4 * LAG_SAVES; n++) {
		writer_number = n % 2;
		make_dir(numbered("s", n));
		snprintf(path, sizeof(path), "s%u/config", n);
		write_file(path, n, 10, FIRST);
		snprintf(path, sizeof(path), "s%u/model", n);
		models[n % 2] = create(path, S_IFREG | 0644, true);
		run(SAVE_MS / 2);
		writer_number = (n + 1) % 2;
		if (n >= 1)
			commit(models[(n + 1) % 2], n, LARGE, FIRST,
			       WRITE_ASYNC_THROUGH);
		if (n >= 3)
			take_away(numbered("s", n - 3), REMOVE_ALL);
		run(SAVE_MS / 2);
		for (unsigned i = stored; i < n; i++) {
			snprintf(path, sizeof(path), "s%u/model", i);
			stored = bucket_has(path) ? i : stored;
		}
		assert_in_range(n - stored, 0, LAG_SAVES);
	}
}

static void a_rename_follows_its_writer(void **)
{
	start();
	make_dir("data");
	make_dir("meta");
	persist("");
	write_file("data/slow", 1, LARGE, FIRST);
	run(SOON_MS);
	write_file("meta/tmp", 1, 10, FIRST);
	move("meta/tmp", "meta/v1");
	run(SOON_MS);
	assert_false(bucket_has("meta/v1"));
	persist("meta/v1");
	assert_true(bucket_has("data/slow"));
}

/* The job has not noticed the loss, and completes its save. */
static void a_late_shard_is_no_new_save(void **)
{
	start();
	save(1);
	persist("");
	make_dir("tmp");
	write_file("tmp/a", 2, 1000, FIRST);
	worker_crash(0);
	run(LONG_MS);
	write_file("tmp/b", 2, 1000, SECOND);
	move("last", "old");
	move("tmp", "last");
	take_away("old", REMOVE_ALL);
	run(LONG_MS);
	assert_saved(1);
	worker_up(0);
	persist("");
	assert_string_equal(bucket_paths(), "last/a last/b ");
}

/* The removal is held, and is newer than the pointer.  That must not make the
 * next leader take the pointer for a change from before the loss. */
static void a_save_after_a_loss_outlives_its_leader(void **state)
{
	for (unsigned ms = 0; ms <= 4 * SOON_MS; ms += SOON_MS / 2) {
		print_message("# after %u ms\n", ms);
		setup_flat(state);
		start();
		write_file("old", 1, 1000, SECOND);
		write_file("latest", 1, 10, SECOND);
		persist("");
		write_file("lost", 2, 1000, FIRST);
		worker_crash(0);
		run(LONG_MS);
		write_file("slow", 3, LARGE, SECOND);
		write_file("latest", 3, 10, SECOND);
		take_away("old", REMOVE_FILE);
		run(ms);
		master_again();
		run(LONG_MS);
		assert_string_equal(bucket_paths(), "latest old slow ");
		assert_stored("latest", 3, 10);
		teardown_workers(state);
	}
}

/* The saves are numbered.  The first rank's shard of the second one is lost,
 * and the other rank goes on. */
static void rotate_past_a_loss(const char *first, const char *second,
			       size_t late_bytes)
{
	start();
	make_dir("a");
	make_dir("b");
	write_file(numbered(first, 1), 1, 1000, FIRST);
	write_file(numbered(second, 1), 1, 1000, SECOND);
	persist("");
	write_file(numbered(first, 2), 2, 1000, FIRST);
	worker_crash(0);
	run(LONG_MS);
	write_file(numbered(second, 2), 2, late_bytes, SECOND);
	take_away(numbered(first, 1), REMOVE_FILE);
	take_away(numbered(second, 1), REMOVE_FILE);
	run(LONG_MS);
	assert_stored(numbered(first, 1), 1, 1000);
	assert_stored(numbered(second, 1), 1, 1000);
	assert_stored(numbered(second, 2), 2, late_bytes);

	write_file(numbered(first, 3), 3, 1000, SECOND);
	write_file(numbered(second, 3), 3, 1000, SECOND);
	take_away(numbered(first, 2), REMOVE_FILE);
	take_away(numbered(second, 2), REMOVE_FILE);
	run(LONG_MS);
	for (unsigned i = 1; i <= 3; i++) {
		assert_int_equal(bucket_has(numbered(first, i)), i != 2);
		assert_int_equal(bucket_has(numbered(second, i)), i != 2);
	}
}

static void no_size_or_layout_releases_a_removal(void **state)
{
	static const char *const firsts[] = { "x", "a/x" };
	static const char *const seconds[] = { "y", "a/y", "b/y" };
	static const size_t sizes[] = { 10, 1000, LARGE };

	for (unsigned i = 0; i < 2 * 3 * 3; i++) {
		setup_flat(state);
		rotate_past_a_loss(firsts[i % 2], seconds[i / 2 % 3],
				   sizes[i / 6]);
		teardown_workers(state);
	}
}

static void a_directory_never_moves_without_a_file(void **)
{
	start();
	make_dir("tmp");
	write_file("tmp/a", 1, 1000, SECOND);
	persist("");
	write_file("tmp/b", 1, 1000, FIRST);
	worker_crash(0);
	run(LONG_MS);
	write_file("other", 1, 1000, SECOND);
	move("tmp", "last");
	run(LONG_MS);
	assert_string_equal(bucket_paths(), "other tmp/a ");
	worker_up(0);
	persist("");
	assert_string_equal(bucket_paths(), "last/a last/b other ");
}

/* The removal is undone, and the move brings the old file to the new name. */
static void a_new_file_replaces_one_that_reappears(void **state)
{
	for (unsigned i = 0; i < 2 * 40; i++) {
		print_message("# variant %u\n", i);
		(i % 2 ? setup_flat : setup_directories)(state);
		start();
		make_dir("d");
		write_file("d/f", 1, 1000, SECOND);
		persist("");
		write_file("lost", 2, 1000, FIRST);
		worker_crash(0);
		run(LONG_MS);
		take_away("d/f", REMOVE_FILE);
		run(LONG_MS);
		write_file("saved", 3, 1000, SECOND);
		move("d", "e");
		run(i / 2 * 100);
		write_file("e/f", 4, 2000, SECOND);
		run(LONG_MS);
		assert_string_equal(bucket_paths(),
				    i % 2 ? "e/f saved " : "e/ e/f saved ");
		assert_stored("e/f", 4, 2000);
		teardown_workers(state);
	}
}

/* ---- copies ---- */

/* The result is valid until the next call. */
static const char *temporary(unsigned number)
{
	static char path[64];
	char *name =
		temp_name_for_copy("f", number * UINT64_C(0x9e3779b97f4a7c15));

	snprintf(path, sizeof(path), "%s", name);
	free(name);
	return path;
}

/* Copies without a pause until the step has ended by its age and is stored.
 * Two files always await their rename.  Returns the number of the last one. */
static unsigned copy_beyond_a_step(void)
{
	unsigned i;

	for (i = 0; i < 180; i++) {
		write_file(temporary(i), i, 10, FIRST);
		if (i >= 2)
			move(temporary(i - 2), numbered("f", i - 2));
		run(100);
	}
	assert_true(bucket_has("f0"));
	return i - 1;
}

static void a_cut_leaves_files_that_await_their_rename(void **)
{
	unsigned last;

	start();
	last = copy_beyond_a_step();
	assert_null(strstr(bucket_paths(), ".copying-"));
	move(temporary(last - 1), numbered("f", last - 1));
	run(LONG_MS);
	for (unsigned i = 0; i < last; i++)
		assert_stored(numbered("f", i), i, 10);
	/* The copy was killed before its last rename. */
	assert_stored(temporary(last), last, 10);
	assert_int_equal(bucket()->puts, last + 1);
}

static void a_wait_covers_files_that_await_their_rename(void **)
{
	start();
	write_file(temporary(1), 1, 10, FIRST);
	write_file("f", 1, 10, FIRST);
	assert_in_range(persist(""), 0, 10 * TRIP_MS);
	assert_stored(temporary(1), 1, 10);
}

static void temporary_files_form_a_series(void **)
{
	enum { FILES = 40 };

	start();
	for (unsigned i = 0; i < FILES; i++)
		write_file(temporary(i), i, 10, FIRST);
	write_file("_SUCCESS", 1, 10, FIRST);
	assert_in_range(persist(""), 0, 10 * TRIP_MS);
	for (unsigned i = 0; i < FILES; i++)
		assert_stored(temporary(i), i, 10);
}

/* What the name "copy" has before the rename. */
enum target { TARGET_ABSENT, TARGET_STORED, TARGET_PENDING, TARGETS };

static void on_change_near_copy(void *owner, const char *)
{
	const enum target *target = owner;
	uint64_t size = 0;

	if (bucket_has("copy"))
		fake_ufs_content(f.bucket, "copy", &size);
	else
		assert_int_not_equal(*target, TARGET_STORED);
	if (bucket_has("_SUCCESS") || !bucket_has("old"))
		assert_int_equal(size, HEAVY);
}

/* The step is cut by its age, about `early_ms` after the rename is called.  The
 * journal is slow, so the rename may be applied between the cut and its claims.
 */
static void rename_near_a_cut(enum target target, unsigned early_ms,
			      bool fails_over)
{
	enum { CUT_MS = 15000, JOURNAL_MS = 300 };
	static enum target observed;
	uint64_t rename_ms;

	start();
	write_file("old", 1, 10, FIRST);
	if (target == TARGET_STORED)
		write_file("copy", 1, 10, FIRST);
	persist("");
	observed = target;
	fake_ufs_observe(f.bucket,
			 (struct fake_ufs_observer){ &observed, upload_ms,
						     on_change_near_copy });
	rename_ms = loop_now_ms(f.loop) + CUT_MS - early_ms;
	if (target == TARGET_PENDING)
		write_file("copy", 1, 10, FIRST);
	for (unsigned i = 0; i < 14; i++) {
		write_file(numbered("f", i), i, 10, FIRST);
		run(1000);
	}
	write_file(temporary(1), 2, HEAVY, FIRST);
	sim_disk_delay(f.master.disk, JOURNAL_MS);
	assert_true(loop_now_ms(f.loop) < rename_ms);
	run(rename_ms - loop_now_ms(f.loop));
	move(temporary(1), "copy");
	write_file("_SUCCESS", 1, 10, FIRST);
	take_away("old", REMOVE_FILE);
	sim_disk_delay(f.master.disk, 0);
	if (fails_over)
		master_again();
	run(2 * SOON_MS);
	/* These followed the file that the rename has replaced. */
	if (target == TARGET_PENDING && bucket_has("f13"))
		assert_true(bucket_has("copy"));
	run(FENCED_MS + 2 * LONG_MS);
	assert_stored("copy", 2, HEAVY);
	assert_true(bucket_has("_SUCCESS") && !bucket_has("old"));
	assert_null(strstr(bucket_paths(), ".copying-"));
}

static void a_rename_during_a_cut_keeps_the_order(void **state)
{
	for (unsigned i = 0; i < TARGETS * 2 * 3; i++) {
		print_message("# variant %u\n", i);
		setup_flat(state);
		rename_near_a_cut(i % TARGETS, i / TARGETS / 2 * 250,
				  i / TARGETS % 2);
		teardown_workers(state);
	}
}

TEST_MAIN(DIRS(many_files_are_published_in_few_trips),
	  FLAT(a_cut_leaves_files_that_await_their_rename),
	  cmocka_unit_test(a_rename_during_a_cut_keeps_the_order),
	  FLAT(a_wait_covers_files_that_await_their_rename),
	  FLAT(temporary_files_form_a_series), FLAT(outdated_saves_are_skipped),
	  cmocka_unit_test(saves_with_pauses_are_stored),
	  FLAT(a_move_that_may_have_overtaken_is_fenced),
	  cmocka_unit_test(a_new_file_replaces_one_that_reappears),
	  FLAT(a_rotation_delays_no_other_tree),
	  FLAT(a_step_does_not_wait_for_itself),
	  FLAT(a_removal_makes_no_way_for_a_skipped_file),
	  cmocka_unit_test(the_last_file_of_a_step_is_not_given_up),
	  FLAT(replaced_links_delay_no_step),
	  cmocka_unit_test(publishing_outlives_its_worker_and_leader),
	  cmocka_unit_test(a_new_leader_completes_what_has_begun),
	  FLAT(a_lock_file_causes_no_staging),
	  FLAT(an_expired_upload_is_repeated),
	  FLAT(uploads_of_a_removed_directory_are_aborted),
	  FLAT(a_marker_of_a_skipped_save_waits),
	  FLAT(an_open_file_is_no_pause),
	  FLAT(an_endless_directory_is_published),
	  FLAT(a_waiting_move_publishes_no_directory),
	  FLAT(an_awaited_file_leaves_its_step),
	  FLAT(sibling_jobs_stay_apart_under_a_new_leader),
	  FLAT(overlapping_saves_are_stored), FLAT(a_rename_follows_its_writer),
	  FLAT(a_late_shard_is_no_new_save),
	  cmocka_unit_test(a_save_after_a_loss_outlives_its_leader),
	  cmocka_unit_test(no_size_or_layout_releases_a_removal),
	  FLAT(a_directory_never_moves_without_a_file))
