/*
 * Tests the safe order of write-back: what waits for a slow or lost upload, and
 * what does not.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "wire/format.h"

#define LONG_MS 40000 /* longer than any limited wait */

static void set_latency(unsigned ms)
{
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = ms, .max_ms = ms });
}

static void make_dir(const char *path)
{
	create(path, S_IFDIR | 0755, false);
}

static void store_first_checkpoint(void)
{
	make_dir("run");
	make_dir("run/1");
	make_dir("run/2");
	write_file("run/1/a", 1, 1000, SECOND);
	write_file("run/1/b", 1, 1000, SECOND);
	write_file("run/latest", 1, 4, SECOND);
	persist("");
}

static void remove_first_checkpoint(void)
{
	take_away("run/1/a", REMOVE_FILE);
	take_away("run/1/b", REMOVE_FILE);
	take_away("run/1", REMOVE_DIRECTORY);
}

/* Begins an upload that takes between one and two LONG_MS. */
static void write_slowly(const char *path)
{
	set_latency(0);
	write_file(path, 2, 1000, SECOND);
	set_latency(LONG_MS + 4 * SOON_MS);
	run(SOON_MS);
	set_latency(0);
}

static void lose_second_checkpoint(void)
{
	store_first_checkpoint();
	write_file("run/2/a", 2, 1000, FIRST);
	worker_crash(0);
	write_file("run/2/_SUCCESS", 2, 1, SECOND);
	write_file("run/latest", 2, 4, SECOND);
	remove_first_checkpoint();
	run(LONG_MS);
	assert_int_equal(persistence("run/2/a"), LOST);
}

static void assert_first_checkpoint(void)
{
	assert_stored("run/1/a", 1, 1000);
	assert_stored("run/1/b", 1, 1000);
	assert_false(bucket_has("run/2/_SUCCESS"));
}

/* ---- slow uploads ---- */

static void pointers_and_removals_wait_in_their_tree(void **)
{
	make_dir("other");
	write_file("other/old", 1, 4, SECOND);
	store_first_checkpoint();
	write_slowly("run/2/a");
	write_file("run/2/.metadata", 2, 5000, SECOND);
	make_dir("run/_log");
	write_file("run/_log/2.json", 2, 4, SECOND);
	write_file("run/latest", 2, 4, SECOND);
	remove_first_checkpoint();
	writer_number = 1;
	write_file("other/latest", 2, 4, SECOND);
	take_away("other/old", REMOVE_FILE);
	run(LONG_MS);
	assert_first_checkpoint();
	assert_stored("run/latest", 1, 4);
	assert_false(bucket_has("run/2/.metadata"));
	assert_false(bucket_has("run/_log/2.json"));
	assert_true(bucket_has("other/latest"));
	assert_false(bucket_has("other/old"));
	persist("");
	assert_stored("run/latest", 2, 4);
	assert_false(bucket_has("run/1/a"));
}

static void a_series_is_parallel_but_its_marker_waits(void **)
{
	char path[32];

	write_slowly("part-0");
	for (unsigned i = 1; i <= 40; i++) {
		snprintf(path, sizeof(path), "part-%u", i);
		write_file(i == 20 ? "done" : path, i, 10, SECOND);
	}
	run(SOON_MS);
	assert_true(bucket_has("part-1") && bucket_has("part-39"));
	assert_false(bucket_has("done") || bucket_has("part-40"));
	persist("");
}

/* Returns the simulated time to persist 1,200 files in directories of `each`.
 * Write-through files do not wait for each other. */
static uint64_t time_bulk(unsigned each, enum write_type type)
{
	static const char *const kinds[] = { "jpg", "json", "txt" };
	char dir[32], path[64];

	assert_int_equal(list("/m"), 0);
	set_latency(1000);
	fake_ufs_hold(f.bucket, true);
	for (unsigned i = 0; i < 1200; i++) {
		snprintf(dir, sizeof(dir), "%u-%u-%u", type, each, i / each);
		snprintf(path, sizeof(path), "%s/%u.%s", dir, i, kinds[i % 3]);
		if (i % each == 0)
			make_dir(dir);
		commit(create(path, S_IFREG | 0644, true), i, 1, FIRST << i % 2,
		       type);
	}
	fake_ufs_hold(f.bucket, false);
	return persist("");
}

static void bulk_persisting_keeps_its_rate(void **)
{
	static const unsigned sizes[] = { 1200, 5 };

	for (unsigned i = 0; i < ARRAY_SIZE(sizes); i++) {
		const uint64_t unordered_ms =
			time_bulk(sizes[i], WRITE_CACHE_THROUGH);

		assert_in_range(time_bulk(sizes[i], WRITE_ASYNC_THROUGH), 0,
				unordered_ms * 5 / 4);
	}
}

static void a_directory_is_replaced_after_its_upload(void **)
{
	store_first_checkpoint();
	write_slowly("run/2/a");
	write_file("run/2/b", 2, 1000, SECOND);
	remove_first_checkpoint();
	move("run/2", "run/1");
	run(LONG_MS);
	assert_first_checkpoint();
	persist("");
	assert_stored("run/1/b", 2, 1000);
}

static void a_file_advances_although_it_is_replaced(void **)
{
	write_file("model", 0, 1000, FIRST);
	set_latency(5000);
	for (unsigned i = 1; i < 50; i++) {
		write_file("tmp", i, 1000, FIRST);
		move("tmp", "model");
		run(1000);
	}
	assert_true(bucket_has("model"));
	assert_in_range(bucket()->puts, 1, 20);
}

static void on_reply(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static void removals_are_released_for_a_full_storage(void **)
{
	const struct persist_request req = {
		.at = { NAMESPACE_ROOT, bytes("/m/run") },
		.release = true,
	};

	store_first_checkpoint();
	write_file("run/2/a", 2, 1000, FIRST);
	fake_ufs_fail(f.bucket, 0, 1000, -ENOSPC);
	remove_first_checkpoint();
	run(SOON_MS);
	assert_non_null(strstr(warnings(), "fs persist --release /m"));
	worker_crash(0);
	fake_ufs_fail(f.bucket, 0, 0, 0);
	run(SOON_MS + READERS_MS); /* that worker may have known a reader */
	assert_first_checkpoint();
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(persist), &f.pending, &req,
		 on_reply);
	assert_int_equal(await(), 0);
	run(SOON_MS);
	assert_false(bucket_has("run/1/a"));
}

/* ---- lost files ---- */

static void changes_are_held_until_the_worker_returns(void **)
{
	lose_second_checkpoint();
	master_again();
	write_file("run/new", 3, 4, SECOND);
	run(LONG_MS);
	assert_true(bucket_has("run/new"));
	assert_first_checkpoint();
	assert_stored("run/latest", 1, 4);
	assert_non_null(strstr(warnings(), "held behind lost"));
	assert_int_equal(persist_once("run/latest", true, 0).trouble, ENODATA);
	worker_up(0);
	persist("");
	assert_false(bucket_has("run/1/a"));
}

static void a_rename_does_not_overtake_a_failed_upload(void **)
{
	store_first_checkpoint();
	write_file("run/2/a", 2, 1000, FIRST);
	worker_crash(0);
	move("run/1", "run/old");
	move("run/2", "run/1");
	take_away("run/old", REMOVE_ALL);
	run(LONG_MS);
	assert_first_checkpoint();
	worker_up(0);
	persist("");
	assert_stored("run/1/a", 2, 1000);
}

static void a_returned_file_behind_a_held_rename_is_stored(void **)
{
	store_first_checkpoint();
	write_file("run/2/a", 2, 1000, FIRST);
	worker_crash(0);
	move("run/2", "run/3");
	run(LONG_MS);
	worker_up(0);
	persist("");
	assert_stored("run/3/a", 2, 1000);
}

static void changes_are_held_until_a_replacement(void **)
{
	lose_second_checkpoint();
	take_away("run/2/a", REMOVE_FILE);
	run(LONG_MS);
	write_slowly("run/2/a");
	run(LONG_MS);
	assert_first_checkpoint();
	assert_stored("run/latest", 1, 4);
	persist("");
	assert_true(bucket_has("run/2/_SUCCESS"));
}

static void removing_a_lost_file_releases_nothing(void **)
{
	lose_second_checkpoint();
	take_away("run/2/a", REMOVE_FILE);
	run(2 * LONG_MS);
	master_again();
	run(LONG_MS);
	assert_first_checkpoint();
	assert_stored("run/latest", 1, 4);
	write_file("run/latest", 3, 4, SECOND);
	persist("run/latest");
	assert_first_checkpoint();
}

static void later_files_wait_for_nothing_held(void **)
{
	lose_second_checkpoint();
	write_file("run/latest", 3, 4, SECOND);
	move("run/2/a", "run/2/bad");
	write_file("run/2/a", 3, 1000, SECOND);
	run(2 * SOON_MS);
	assert_stored("run/latest", 3, 4);
	assert_stored("run/2/a", 3, 1000);

	move("run/2", "run/bad");
	make_dir("run/2");
	write_file("run/2/c", 3, 1000, SECOND);
	make_dir("run/1");
	write_file("run/1/a", 3, 1000, SECOND);
	run(2 * SOON_MS);
	assert_stored("run/2/c", 3, 1000);
	assert_stored("run/1/a", 3, 1000);
	assert_stored("run/1/b", 1, 1000);
	assert_false(bucket_has("run/bad/_SUCCESS"));
}

static void the_next_rotation_releases_no_removal(void **)
{
	lose_second_checkpoint();
	make_dir("run/3");
	persist("run/3");
	write_slowly("run/3/a");
	write_file("run/latest", 3, 4, SECOND);
	take_away("run/2", REMOVE_ALL);
	run(LONG_MS);
	assert_first_checkpoint();
	persist("run/latest");
	assert_stored("run/3/a", 2, 1000);
	run(LONG_MS);
	assert_first_checkpoint();

	write_file("run/4", 4, 1000, SECOND);
	take_away("run/3", REMOVE_ALL);
	run(LONG_MS);
	assert_false(bucket_has("run/3/a"));
	assert_first_checkpoint();
}

static void a_late_shard_releases_no_removal(void **)
{
	write_file("1-a", 1, 1000, SECOND);
	persist("");
	write_file("2-a", 2, 1000, FIRST);
	worker_crash(0);
	run(LONG_MS);
	write_file("2-b", 2, 1000, SECOND);
	take_away("1-a", REMOVE_FILE);
	run(LONG_MS);
	take_away("2-a", REMOVE_FILE);
	run(2 * LONG_MS);
	assert_string_equal(bucket_paths(), "1-a 2-b ");
}

static void a_late_rename_forces_no_removal(void **)
{
	make_dir("b");
	make_dir("new-a");
	make_dir("new-b");
	write_file("b/shard", 1, 1000, SECOND);
	persist("");
	write_file("new-a/shard", 2, 1000, FIRST);
	worker_crash(0);
	run(LONG_MS);
	write_file("new-b/shard", 2, 1000, SECOND);
	persist("new-b");
	take_away("b", REMOVE_ALL);
	move("new-b", "b");
	run(LONG_MS);
	assert_stored("b/shard", 1, 1000);
	worker_up(0);
	persist("");
	assert_stored("b/shard", 2, 1000);
}

static void a_wait_passes_over_skipped_checkpoints(void **)
{
	write_file("1", 1, 1000, SECOND);
	persist("");
	assert_int_equal(list("/m"), 0);
	fake_ufs_hold(f.bucket, true);
	for (char old[] = "1", new[] = "2"; *new <= '4'; ++*old, ++*new) {
		write_file(new, 2, 1000, FIRST);
		take_away(old, REMOVE_FILE);
		run(SOON_MS);
	}
	worker_crash(0);
	fake_ufs_hold(f.bucket, false);
	run(LONG_MS);
	assert_stored("1", 1, 1000);
}

static void a_marker_waits_for_a_lost_successor(void **)
{
	assert_int_equal(list("/m"), 0);
	fake_ufs_hold(f.bucket, true);
	write_file("1", 1, 1000, FIRST);
	write_file("1.done", 1, 1, SECOND);
	run(SOON_MS);
	write_file("2", 2, 1 << 20, FIRST);
	take_away("1", REMOVE_FILE);
	worker_crash(0);
	fake_ufs_hold(f.bucket, false);
	run(LONG_MS);
	assert_false(bucket_has("1.done"));
	worker_up(0);
	persist("");
}

static void markers_wait_for_a_lost_file_of_a_series(void **)
{
	char path[32];

	write_file("old", 1, 10, SECOND);
	persist("");
	write_file("part-0", 1, 10, FIRST);
	worker_crash(0);
	for (unsigned i = 0; i < 12; i++) {
		snprintf(path, sizeof(path), "part-%u", i + 1);
		write_file(i == 10 ? "latest" : path, 1, 10, SECOND);
	}
	write_file("_SUCCESS", 1, 1, SECOND);
	take_away("old", REMOVE_FILE);
	run(LONG_MS);
	assert_true(bucket_has("old"));
	assert_false(bucket_has("_SUCCESS"));
	assert_false(bucket_has("latest"));
	worker_up(0);
	persist("");
}

static void removing_the_whole_tree_leaves_nothing(void **)
{
	lose_second_checkpoint();
	take_away("run", REMOVE_ALL);
	persist("");
	assert_string_equal(bucket_paths(), "");
}

TEST_MAIN(FLAT(pointers_and_removals_wait_in_their_tree),
	  FLAT(a_series_is_parallel_but_its_marker_waits),
	  FLAT(bulk_persisting_keeps_its_rate),
	  DIRS(a_directory_is_replaced_after_its_upload),
	  FLAT(a_file_advances_although_it_is_replaced),
	  FLAT(removals_are_released_for_a_full_storage),
	  FLAT(changes_are_held_until_the_worker_returns),
	  FLAT(changes_are_held_until_a_replacement),
	  FLAT(removing_a_lost_file_releases_nothing),
	  FLAT(a_rename_does_not_overtake_a_failed_upload),
	  FLAT(a_returned_file_behind_a_held_rename_is_stored),
	  DIRS(later_files_wait_for_nothing_held),
	  FLAT(the_next_rotation_releases_no_removal),
	  FLAT(a_late_shard_releases_no_removal),
	  FLAT(a_late_rename_forces_no_removal),
	  FLAT(a_wait_passes_over_skipped_checkpoints),
	  FLAT(a_marker_waits_for_a_lost_successor),
	  FLAT(markers_wait_for_a_lost_file_of_a_series),
	  FLAT(removing_the_whole_tree_leaves_nothing))
