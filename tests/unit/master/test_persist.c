/*
 * Tests when and how writes, renames and removals are persisted to the storage.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/persist_ops.h"
#include "master/state/state.h"
#include "runtime/report/metrics.h"

static struct persist_ops_totals op_totals(void)
{
	return persist_ops_totals(journal_namespace(f.master.master->journal));
}

static void slow_bucket(unsigned ms)
{
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = ms, .max_ms = ms });
}

/* ---- timing ---- */

static void a_file_is_put_a_short_while_after_its_commit(void **)
{
	const uint64_t before = metric_value(METRIC_persisted_bytes);

	write_file("a", 1, 300000, FIRST);
	run(1500);
	assert_int_equal(persistence("a"), TO_BE_PERSISTED);
	assert_int_equal(metric_value(METRIC_unpersisted_bytes), 300000);
	assert_int_equal(bucket()->puts, 0);
	run(SOON_MS);
	assert_stored("a", 1, 300000);
	assert_int_equal(persistence("a"), PERSISTED);
	assert_int_equal(metric_value(METRIC_unpersisted_bytes), 0);
	assert_int_equal(metric_value(METRIC_persisted_bytes) - before, 300000);
	assert_int_equal(op_totals().settled, op_totals().made);
}

static uint64_t delay_bulk(void *, const char *path, uint64_t)
{
	return strncmp(path, "bulk", 4) ? 0 : 1000;
}

/* The upload of e/g waits for the rename, which waits for the upload of d/f. */
static void a_wait_expedites_ops_that_block_it_indirectly(void **)
{
	enum { BULK = 1500 };
	char path[32];
	unsigned i;

	create("t", S_IFDIR | 0755, false);
	create("t/d", S_IFDIR | 0755, false);
	persist("t");
	slow_bucket(8000);
	fake_ufs_observe(f.bucket,
			 (struct fake_ufs_observer){ .upload_ms = delay_bulk });
	for (i = 0; i < BULK; i++) {
		snprintf(path, sizeof(path), "bulk%u", i);
		write_file(path, 1, 10, FIRST);
	}
	writer_number = 1;
	write_file("t/d/f", 2, 10, FIRST);
	run(SOON_MS);
	move("t/d", "t/e");
	write_file("t/e/g", 3, 10, FIRST);
	assert_in_range(bucket()->puts, 0, BULK / 2);
	slow_bucket(1000);
	persist("t/e/g");
	assert_stored("t/e/f", 2, 10);
	assert_in_range(bucket()->puts, 2, BULK - 1);
}

static void temporary_files_cost_the_storage_nothing(void **)
{
	write_file("lock", 1, 10, FIRST);
	write_file("tmp", 2, 10, FIRST);
	run(500);
	take_away("lock", REMOVE_FILE);
	move("tmp", "a");
	run(2 * SOON_MS);
	assert_string_equal(bucket_paths(), "a ");
	assert_int_equal(bucket()->puts, 1);
	assert_int_equal(bucket()->copies + bucket()->removes, 0);
}

static void a_constantly_changing_file_is_put_periodically(void **)
{
	uint64_t i;

	for (i = 1; i <= 140; i++) {
		write_file("db", i, 100, FIRST);
		run(500);
	}
	assert_int_equal(bucket()->puts, 4); /* one in 15 s */
	run(SOON_MS);
	assert_stored("db", 140, 100);
}

static void low_space_on_a_worker_skips_the_delay(void **)
{
	write_file("a", 1, 100, FIRST);
	persister_hurry(&f.master.master->term->persister, 1);
	run(100);
	assert_stored("a", 1, 100);
}

/* The master cannot know whether the file's writer is still alive. */
static void a_file_without_a_commit_is_put_only_if_it_is_named(void **)
{
	const uint64_t slow = create("slow", S_IFREG | 0644, true);

	create("empty", S_IFREG | 0644, true);
	run(UINT64_C(7) * DRAFT_SILENT_MS);
	assert_string_equal(bucket_paths(), "");
	commit(slow, 1, 10, FIRST, WRITE_ASYNC_THROUGH);
	run(SOON_MS);
	assert_stored("slow", 1, 10);
	assert_true(persist_once("empty", true, 0).done);
	assert_string_equal(bucket_paths(), "empty slow ");
}

static void many_files_are_put_in_parallel(void **)
{
	char path[32];
	unsigned i;

	create("d", S_IFDIR | 0755, false);
	for (i = 0; i < 200; i++) {
		snprintf(path, sizeof(path), "d/%u", i);
		write_file(path, i, 100, i % 2 ? FIRST : SECOND);
	}
	slow_bucket(500);
	assert_in_range(persist("d"), 0, 4000);
	assert_int_equal(bucket()->puts, 200);
	assert_in_range(bucket()->most_writing, 32, 200);
	assert_stored("d/199", 199, 100);
}

/* ---- clients that wait ---- */

static void a_wait_returns_as_soon_as_the_put_ends(void **)
{
	write_file("a", 1, 100, FIRST);
	write_file("other", 2, 100, FIRST);
	assert_in_range(persist("a"), 0, 50);
	assert_string_equal(bucket_paths(), "a ");
	assert_int_equal(persistence("a"), PERSISTED);
	assert_in_range(persist("a"), 0, 3);
}

static void a_wait_covers_a_commit_made_during_a_put(void **)
{
	write_file("a", 1, 100, FIRST);
	slow_bucket(1500);
	assert_false(persist_once("a", false, 0).done);
	write_file("a", 2, 200, FIRST);
	persist("a");
	assert_stored("a", 2, 200);
}

static void later_changes_are_not_waited_for(void **)
{
	struct persist_reply r;

	write_file("a", 1, 100, FIRST);
	slow_bucket(1500);
	r = persist_once("", false, 0);
	assert_int_equal(r.entries, 1);
	assert_int_equal(r.bytes, 100);
	assert_int_equal(r.trouble, 0);
	write_file("a", 2, 100, FIRST);
	assert_true(persist_once("", false, r.since).done);
	assert_stored("a", 1, 100);
}

static void must_cache_files_are_put_only_on_request(void **)
{
	create("d", S_IFDIR | 0755, false);
	commit(create("d/a", S_IFREG | 0644, true), 1, 10, FIRST,
	       WRITE_MUST_CACHE);
	persist("d");
	assert_false(bucket_has("d/a"));
	assert_true(persist_once("d", true, 0).done);
	assert_stored("d/a", 1, 10);
}

static void a_file_that_is_being_written_is_not_put_empty(void **)
{
	create("a", S_IFREG | 0644, true);
	assert_true(persist_once("", true, 0).done);
	assert_string_equal(bucket_paths(), "");
}

static void a_wait_for_one_file_overtakes_a_long_backlog(void **)
{
	enum { FILES = 22000 };
	struct persist_reply r;
	char path[32];
	unsigned i;

	create("d", S_IFDIR | 0755, false);
	create("e", S_IFDIR | 0755, false);
	persist("");
	slow_bucket(4000);
	for (i = 0; i < FILES; i++) {
		snprintf(path, sizeof(path), "d/%u", i);
		create(path, S_IFREG | 0644, false);
	}
	assert_in_range(op_totals().made - op_totals().ended, 1000, 3 * 2048);
	write_file("e/a", 1, 10, FIRST);
	assert_in_range(persist("e/a"), 4000, 4100);
	r = persist_once("d", false, 0);
	assert_in_range(r.entries, FILES - 3000, FILES);
	slow_bucket(0);
	persist("d");
	assert_int_equal(bucket()->puts, FILES + 1);
	assert_int_equal(op_totals().made, op_totals().ended);
}

static void a_missing_path_is_refused(void **)
{
	const struct persist_request req = { .at = { NAMESPACE_ROOT,
						     bytes("m/nothing") } };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(persist), &f.pending, &req,
		 on_mount);
	assert_int_equal(await(), -ENOENT);
}

/* ---- renames and removals ---- */

/* Creates `n` files in d, d/0 and d/1, and has the master list d and d/0. */
static void fill_tree(unsigned n)
{
	char path[32];
	unsigned i;

	for (i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "d/%s%04u",
			 (const char *[]){ "f", "0/", "1/" }[i % 3], i);
		fake_ufs_put(f.bucket, path, 10);
	}
	assert_int_equal(list_after("/m", 0, 0, true), 0);
	assert_int_equal(list("/m/d"), 0);
	assert_int_equal(list("/m/d/0"), 0);
}

static unsigned count_below(const char *dir)
{
	const char *path;
	unsigned n = 0;
	size_t i;

	for (i = 0; (path = fake_ufs_path(f.bucket, i)); i++)
		n += !strncmp(path, dir, strlen(dir));
	return n;
}

static void a_renamed_file_is_moved_and_keeps_its_version(void **)
{
	uint64_t id;

	write_file("a", 1, 100, FIRST);
	write_file("b", 2, 100, FIRST);
	persist("");
	id = id_of("a");
	move("a", "b");
	persist("b");
	assert_string_equal(bucket_paths(), "b ");
	assert_stored("b", 1, 100);
	assert_int_equal(bucket()->puts, 2);
	run(SOON_MS);
	assert_int_equal(stat_path("/m/b", true), 0);
	assert_int_equal(f.id, id);
}

static void a_directory_of_keys_is_moved_in_pages(void **)
{
	struct persist_reply r = { 0 };
	uint64_t id, moved = 0;

	fill_tree(2500);
	id = id_of("d/0/0001");
	slow_bucket(50);
	move("d", "e");
	assert_int_equal(id_of("e/0/0001"), id);
	while (!(r = persist_once("e", false, r.since)).done)
		moved = r.moved;
	assert_in_range(moved, 1000, 2500);
	assert_int_equal(count_below("d/"), 0);
	assert_int_equal(count_below("e/"), 2500);
	assert_int_equal(bucket()->copies, 2500);
	assert_in_range(bucket()->removes, 3, 8);
	assert_int_equal(bucket()->most_writing, 256);
	run(SOON_MS);
	assert_int_equal(stat_path("/m/e/0/0001", true), 0);
	assert_int_equal(f.id, id);
}

static void a_move_loses_no_file_whatever_fails(void **)
{
	fill_tree(60);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .max_ms = 20,
						.page = 7,
						.fail_per_million = 15000,
						.lose_per_million = 5000 });
	fake_ufs_fail(f.bucket, 30, 1, -EIO);
	move("d", "e");
	persist("e");
	assert_true(bucket()->failed);
	assert_int_equal(count_below("d/"), 0);
	assert_int_equal(count_below("e/"), 60);
}

static void a_file_that_changes_before_its_copy_is_moved_as_it_is_then(void **)
{
	uint64_t content;

	fill_tree(3);
	slow_bucket(100);
	move("d", "e");
	while (!bucket()->copies)
		run(1);
	content = fake_ufs_put(f.bucket, "d/f0000", 20);
	persist("e");
	assert_stored("e/f0000", content, 20);
	assert_int_equal(count_below("d/"), 0);
}

static void a_move_continues_under_the_next_leader(void **)
{
	fill_tree(2500);
	slow_bucket(50);
	move("d", "e");
	while (count_below("d/") == 2500)
		run(100);
	run(300);
	master_again();
	persist("e");
	assert_int_equal(count_below("d/"), 0);
	assert_int_equal(count_below("e/"), 2500);
	assert_in_range(bucket()->copies, 2500, 3500);
}

static void a_directory_is_renamed_natively_where_supported(void **)
{
	fill_tree(30);
	move("d", "e");
	write_file("e/new", 1, 10, FIRST);
	persist("e");
	assert_int_equal(bucket()->renames, 1);
	assert_int_equal(count_below("d/"), 0);
	assert_stored("e/new", 1, 10);
}

static void a_directory_is_merged_with_one_that_others_made(void **)
{
	fill_tree(3);
	fake_ufs_hold(f.bucket, true);
	move("d", "e");
	fake_ufs_put(f.bucket, "e/theirs", 10);
	fake_ufs_hold(f.bucket, false);
	persist("e");
	assert_false(bucket_has("d"));
	assert_true(bucket_has("e/theirs") && bucket_has("e/f0000") &&
		    bucket_has("e/1/0002"));
}

static void deletes_are_batched(void **)
{
	char path[32];
	unsigned i;

	fill_tree(900);
	for (i = 0; i < 900; i += 3) {
		snprintf(path, sizeof(path), "d/f%04u", i);
		take_away(path, REMOVE_FILE);
	}
	persist("d");
	assert_int_equal(count_below("d/f"), 0);
	assert_int_equal(count_below("d/"), 600);
	assert_in_range(bucket()->removes, 1, 60);
}

static void removing_a_tree_deletes_unlisted_files_too(void **)
{
	fill_tree(2500);
	fake_ufs_put(f.bucket, "dd", 10);
	take_away("d", REMOVE_ALL);
	create("d", S_IFDIR | 0755, false);
	write_file("d/new", 1, 10, FIRST);
	persist("");
	assert_true(bucket_has("dd"));
	assert_stored("d/new", 1, 10);
	assert_false(bucket_has("d/0") || bucket_has("d/1"));
	assert_int_equal(count_below("d/f"), 0);
}

static void an_unstorable_symlink_deletes_the_file_it_replaces(void **)
{
	write_file("a", 1, 10, FIRST);
	persist("a");
	create("link", S_IFLNK | 0777, false);
	move("link", "a");
	persist("");
	assert_string_equal(bucket_paths(), "");
	assert_int_equal(stat_path("/m/a", true), 0);
	assert_true(S_ISLNK(f.mode));
}

static void directories_links_and_modes_reach_a_file_system(void **)
{
	struct ufs_stat st;

	create("d", S_IFDIR | 0700, false);
	create("d/link", S_IFLNK | 0777, false);
	write_file("a", 1, 10, FIRST);
	persist("");
	set_mode("a", 0600);
	persist("a");
	assert_string_equal(bucket_paths(), "a d/ d/link ");
	assert_int_equal(fake_ufs_stat(f.bucket, "a", &st), 0);
	assert_int_equal(st.mode, S_IFREG | 0600);
	assert_int_equal(bucket()->puts, 1);
}

static void a_rename_to_an_unsupported_name_is_refused(void **)
{
	write_file("a", 1, 10, FIRST);
	persist("a");
	/* An earlier release has accepted these names. */
	create("bad-dir", S_IFDIR | 0755, false);
	create("bad.tmp", S_IFREG | 0644, true);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .impossible = "bad" });
	assert_int_equal(try_move("a", "bad", false), -EILSEQ);
	assert_int_equal(try_move("a", "bad-dir/a", false), -EILSEQ);
	write_file("bad.tmp", 2, 10, FIRST);
	assert_int_equal(try_move("a", "bad.tmp", true), -EILSEQ);
	assert_int_equal(try_move("bad.tmp", "a", true), -EILSEQ);

	move("bad.tmp", "bad");
	assert_int_equal(try_persist("bad", false), ERR_REFUSED);
	move("bad", "good");
	take_away("bad-dir", REMOVE_DIRECTORY);
	persist("");
	assert_string_equal(bucket_paths(), "a good ");
	assert_stored("a", 1, 10);
	assert_stored("good", 2, 10);
}

/* ---- other writers of the storage ---- */

static void files_deleted_by_another_writer_block_nothing(void **)
{
	write_file("a", 1, 10, FIRST);
	write_file("b", 2, 10, FIRST);
	write_file("c", 3, 10, FIRST);
	persist("");
	fake_ufs_remove(f.bucket, "a");
	fake_ufs_remove(f.bucket, "b");
	fake_ufs_remove(f.bucket, "c");
	move("a", "x");
	take_away("b", REMOVE_FILE);
	set_mode("c", 0600);
	write_file("a", 4, 10, FIRST);
	persist("");
	assert_string_equal(bucket_paths(), "a ");
}

static void foreign_bytes_that_were_moved_are_another_version(void **)
{
	uint64_t id;

	write_file("a", 1, 10, FIRST);
	persist("a");
	id = id_of("a");
	fake_ufs_put(f.bucket, "a", 10);
	move("a", "b");
	persist("");
	assert_string_equal(bucket_paths(), "b ");
	run(SOON_MS);
	assert_int_equal(stat_path("/m/b", true), 0);
	assert_int_not_equal(f.id, id);
}

static void a_file_with_a_foreign_directory_in_its_way_can_be_renamed(void **)
{
	write_file("a", 1, 10, FIRST);
	fake_ufs_put(f.bucket, "a/theirs", 10);
	assert_int_equal(persist_once("a", false, 0).trouble, EISDIR);
	move("a", "b");
	persist("b");
	assert_stored("b", 1, 10);
	assert_true(bucket_has("a/theirs"));
}

static void a_listing_from_before_a_put_does_not_forget_the_file(void **)
{
	const struct list_request req = { .path = bytes("/m"),
					  .refresh = true };
	struct rpc_pending listing = { .fd = -1 };
	uint64_t id;

	write_file("a", 1, 10, FIRST);
	id = id_of("a");
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = 2000 });
	rpc_call(f.client, RPC_MASTER_METHOD(list), &listing, &req, on_list);
	run(10);
	persist("a");
	run(1000);
	assert_int_equal(op_totals().settled, 0);
	run(SOON_MS);
	assert_int_equal(op_totals().settled, 1);
	assert_int_equal(list_after("/m", 0, 0, false), 0);
	assert_int_equal(f.n, 1);
	assert_int_equal(f.id, id);
}

/* Another writer replaces the object just after the put has ended.  A job
 * resolves its path anew, and may list anything below it afterwards. */
static void a_refresh_sees_a_change_right_after_a_put(void **)
{
	const char *const tops[] = { "/", "/m", "/m/d", NULL };

	create("d", S_IFDIR | 0755, false);
	for (unsigned i = 0; i < ARRAY_SIZE(tops); i++) {
		uint64_t id;

		write_file("d/a", i, 10, FIRST);
		set_mode("d/a", 0600);
		persist("d/a");
		id = id_of("d/a");
		assert_true(op_totals().settled < op_totals().ended);
		fake_ufs_put(f.bucket, "d/a", 20);
		if (tops[i]) {
			assert_int_equal(stat_path(tops[i], true), 0);
			assert_int_equal(op_totals().settled,
					 op_totals().ended);
		}
		assert_int_equal(list_after("/m/d", 0, 0, true), 0);
		assert_int_not_equal(id_of("d/a"), id);
	}
}

static void a_slow_listing_elsewhere_does_not_delay_settling(void **)
{
	const struct list_request req = { .path = bytes("/other") };
	struct rpc_pending listing = { .fd = -1 };

	assert_int_equal(mount("/other"), 0);
	write_file("a", 1, 10, FIRST);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = 2000 });
	rpc_call(f.client, RPC_MASTER_METHOD(list), &listing, &req, on_list);
	run(10);
	persist("a");
	run(1000);
	assert_int_equal(op_totals().settled, 1);
	run(4 * SOON_MS);
}

TEST_MAIN(FLAT(a_refresh_sees_a_change_right_after_a_put),
	  FLAT(a_slow_listing_elsewhere_does_not_delay_settling),
	  FLAT(a_file_is_put_a_short_while_after_its_commit),
	  FLAT(temporary_files_cost_the_storage_nothing),
	  FLAT(a_constantly_changing_file_is_put_periodically),
	  FLAT(low_space_on_a_worker_skips_the_delay),
	  FLAT(a_file_without_a_commit_is_put_only_if_it_is_named),
	  FLAT(many_files_are_put_in_parallel),
	  FLAT(a_wait_returns_as_soon_as_the_put_ends),
	  FLAT(a_wait_covers_a_commit_made_during_a_put),
	  FLAT(later_changes_are_not_waited_for),
	  FLAT(must_cache_files_are_put_only_on_request),
	  FLAT(a_file_that_is_being_written_is_not_put_empty),
	  FLAT(a_wait_for_one_file_overtakes_a_long_backlog),
	  FLAT(a_missing_path_is_refused),
	  FLAT(a_renamed_file_is_moved_and_keeps_its_version),
	  DIRS(a_renamed_file_is_moved_and_keeps_its_version),
	  FLAT(a_directory_of_keys_is_moved_in_pages),
	  FLAT(a_move_loses_no_file_whatever_fails),
	  FLAT(a_file_that_changes_before_its_copy_is_moved_as_it_is_then),
	  FLAT(a_move_continues_under_the_next_leader),
	  DIRS(a_directory_is_renamed_natively_where_supported),
	  DIRS(a_directory_is_merged_with_one_that_others_made),
	  DIRS(a_wait_expedites_ops_that_block_it_indirectly),
	  FLAT(deletes_are_batched),
	  FLAT(removing_a_tree_deletes_unlisted_files_too),
	  DIRS(removing_a_tree_deletes_unlisted_files_too),
	  FLAT(an_unstorable_symlink_deletes_the_file_it_replaces),
	  DIRS(directories_links_and_modes_reach_a_file_system),
	  FLAT(a_rename_to_an_unsupported_name_is_refused),
	  FLAT(files_deleted_by_another_writer_block_nothing),
	  DIRS(files_deleted_by_another_writer_block_nothing),
	  FLAT(foreign_bytes_that_were_moved_are_another_version),
	  DIRS(foreign_bytes_that_were_moved_are_another_version),
	  DIRS(a_file_with_a_foreign_directory_in_its_way_can_be_renamed),
	  FLAT(a_listing_from_before_a_put_does_not_forget_the_file))
