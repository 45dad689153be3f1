/*
 * Tests that stalled write-back is reported with its cause, and that the
 * backlog of one mount does not delay another.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "master/state/state.h"
#include "master/workers/workers.h"
#include "runtime/report/metrics.h"

/* A stall must show within a minute, less two Prometheus intervals. */
#define SHOWN_MS 30000

static struct fake_ufs *other;

static void set_bucket(unsigned ms, int code)
{
	const struct fake_ufs_faults faults = {
		.min_ms = ms,
		.max_ms = ms,
		.fail_per_million = code ? 1000000 : 0,
		.code = code,
	};

	fake_ufs_set(f.bucket, &faults);
}

static uint64_t causes(void)
{
	return metric_value(METRIC_stalled_error) +
	       metric_value(METRIC_stalled_silent) +
	       metric_value(METRIC_stalled_lost) +
	       metric_value(METRIC_stalled_workerless) +
	       metric_value(METRIC_stalled_readers) +
	       metric_value(METRIC_stalled_journal);
}

static void assert_recovers(void)
{
	persist("");
	run(2000);
	assert_int_equal(causes(), 0);
	assert_int_equal(metric_value(METRIC_unpersisted_age), 0);
	assert_string_equal(warnings(), "");
}

static void a_storage_that_hangs_is_reported(void **)
{
	struct persist_reply r;

	write_file("a", 1, 100, FIRST);
	fake_ufs_hold(f.bucket, true);
	run(10000);
	assert_int_equal(causes(), 0);
	run(SHOWN_MS - 10000);
	assert_int_equal(metric_value(METRIC_stalled_silent), 1);
	assert_int_equal(causes(), 1);
	assert_non_null(strstr(warnings(), "below /m has made no progress"));
	assert_non_null(strstr(f.text, "does not respond"));
	r = persist_once("", false, 0);
	assert_true(r.stalled.len > 0);
	assert_int_equal(r.trouble, 0); /* A close that waits does not fail. */
	fake_ufs_hold(f.bucket, false);
	assert_recovers();
}

static void a_retry_is_uploading_while_it_advances(void **)
{
	struct persist_reply r;

	set_bucket(0, -EIO);
	write_file("a", 1, 100, FIRST);
	run(SHOWN_MS);
	r = persist_once("", false, 0);
	assert_false(r.uploading);
	set_bucket(0, 0);
	fake_ufs_hold(f.bucket, true);
	for (unsigned i = 0; i < 100 && !r.uploading; i++) {
		fake_ufs_advance(f.bucket);
		r = persist_once("", false, 0);
	}
	assert_true(r.uploading && r.trouble);
	run(10000);
	assert_false(persist_once("", false, 0).uploading);
	fake_ufs_hold(f.bucket, false);
	assert_recovers();
}

static void write_checkpoint(const char *dir, uint64_t content)
{
	char path[32];

	for (unsigned i = 0; i < 60; i++) {
		snprintf(path, sizeof(path), "%s/%u", dir, i);
		write_file(path, content + i, 100, FIRST);
	}
}

/* Staged uploads, and those of a version that is rewritten, leave the counts
 * unchanged. */
static void each_finished_upload_is_progress(void **)
{
	struct persist_reply r;
	unsigned uncounted = 0;

	create("d", S_IFDIR | 0755, false);
	write_checkpoint("d", 100);
	persist("");
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .min_ms = 1000,
							  .max_ms = 15000 });
	write_checkpoint("d", 200);
	persist_once("", true, 0);
	write_checkpoint("d", 300);
	r = persist_once("", true, 0);
	while (!r.done) {
		const unsigned staged = bucket()->staged;
		const uint64_t entries = r.entries;

		r = persist_once("", true, r.since);
		if (r.entries != entries || bucket()->staged <= staged)
			continue;
		uncounted++;
		assert_true(r.uploading && !r.stalled.len);
	}
	assert_true(uncounted > 0);
	set_bucket(0, 0);
}

static void uploads_before_a_held_removal_are_progress(void **)
{
	unsigned uncounted = 0;
	struct persist_reply r;

	create("old", S_IFDIR | 0755, false);
	create("d", S_IFDIR | 0755, false);
	write_file("old/a", 1, 100, FIRST);
	write_checkpoint("d", 100);
	persist("");
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .min_ms = 1000,
							  .max_ms = 15000 });
	write_checkpoint("d", 200);
	take_away("old/a", REMOVE_FILE);
	for (r = persist_once("old", true, 0); !r.done;) {
		const unsigned staged = bucket()->staged;

		r = persist_once("old", true, r.since);
		if (r.done || bucket()->staged <= staged)
			continue;
		uncounted++;
		assert_true(r.uploading && !r.stalled.len);
	}
	assert_true(uncounted > 0);
	set_bucket(0, 0);
}

static void a_slow_storage_is_not_reported(void **)
{
	char path[32];
	unsigned i;

	create("d", S_IFDIR | 0755, false);
	set_bucket(10000, 0);
	for (i = 0; i < 800; i++) {
		snprintf(path, sizeof(path), "d/%u", i);
		create(path, S_IFREG | 0644, false);
	}
	for (i = 0; i < 60; i++) {
		run(1000);
		assert_int_equal(causes(), 0);
	}
	assert_true(metric_value(METRIC_persist_steps) > 0);
	set_bucket(0, 0);
}

/* The log's uploads are abandoned and scheduled again, so the namespace sees a
 * new operation each time. */
static void a_log_on_a_failing_storage_stays_reported(void **)
{
	unsigned s;

	write_file("log", 1, 100, FIRST);
	set_bucket(0, -EACCES);
	for (s = 0; s < 200; s += 5) {
		write_file("log", s, 100, FIRST);
		run(5000);
		if (s * 1000 >= SHOWN_MS)
			assert_int_equal(metric_value(METRIC_stalled_error), 1);
		assert_in_range(metric_value(METRIC_unpersisted_age), s + 1,
				s + 7);
	}
	set_bucket(0, 0);
	assert_recovers();
}

static void the_age_of_a_log_outlasts_the_leader(void **)
{
	unsigned s;

	write_file("log", 1, 100, FIRST);
	set_bucket(0, -EACCES);
	for (s = 0; s < 200; s += 5) {
		write_file("log", s, 100, FIRST);
		run(5000);
	}
	master_again();
	run(SHOWN_MS);
	assert_in_range(metric_value(METRIC_unpersisted_age), 229, 240);
	assert_int_equal(metric_value(METRIC_stalled_error), 1);
	set_bucket(0, 0);
	assert_recovers();
}

/* One command per second, for a year. */
static void times_of_commands_stay_close(void **)
{
	static struct command_times times;
	const uint64_t last = 365 * 86400;
	uint64_t i, age;

	for (i = 1; i <= last; i++) {
		command_times_add(&times, i, i * 1000);
		for (age = 1; i % 1000003 == 0 && age < i; age *= 3)
			assert_in_range(command_time(&times, i - age) / 1000,
					i - age, i - age + age / 10);
	}
}

static bool always_holds(void *, const struct persist_op_view *, bool awaited)
{
	return !awaited;
}

static void a_wait_for_readers_is_reported(void **)
{
	f.master.master->term->persister.o.holds = always_holds;
	write_file("a", 1, 100, FIRST);
	run(SHOWN_MS);
	assert_int_equal(metric_value(METRIC_stalled_readers), 1);
	assert_int_equal(causes(), 1);
	assert_non_null(strstr(warnings(), "a program still reads"));
	assert_recovers();
}

static void lost_files_and_missing_workers_are_reported(void **)
{
	write_file("a", 1, 100, FIRST);
	worker_crash(0);
	run(SHOWN_MS);
	assert_int_equal(metric_value(METRIC_stalled_lost), 1);
	create("d", S_IFDIR | 0755, false);
	worker_crash(1);
	run(SHOWN_MS);
	assert_int_equal(metric_value(METRIC_stalled_workerless), 1);
	assert_non_null(strstr(warnings(), "nothing is persisted: no worker"));
	worker_up(0);
	assert_recovers();
}

static void must_cache_files_age_but_do_not_stall(void **)
{
	commit(create("a", S_IFREG | 0644, true), 1, 100, FIRST,
	       WRITE_MUST_CACHE);
	run(100000);
	master_again();
	run(20000);
	assert_in_range(metric_value(METRIC_unpersisted_age), 118, 125);
	assert_int_equal(causes(), 0);
	assert_string_equal(warnings(), "");
	worker_crash(0);
	run(WORKERS_DEAD_MS + 1000);
	assert_non_null(strstr(warnings(), "1 files are not persisted"));
}

static void a_file_is_lost_after_its_upload_has_begun(void **)
{
	write_file("a", 1, 100, FIRST);
	set_bucket(0, -EACCES);
	run(10000);
	worker_crash(0);
	run(WORKERS_DEAD_MS + 1000);
	assert_non_null(strstr(warnings(), "1 files are not persisted"));
	set_bucket(0, 0);
	worker_up(0);
	assert_recovers();
}

/* A new leader surveys the backlog before any worker has registered. */
static void no_file_is_lost_once_the_workers_are_back(void **)
{
	const struct term *t;

	commit(create("a", S_IFREG | 0644, true), 1, 100, FIRST,
	       WRITE_MUST_CACHE);
	master_again();
	t = f.master.master->term;
	for (unsigned ms = 0; ms < 5000; ms += 10) {
		if (!t->worker_wait.registering)
			assert_int_equal(persister_numbers(&t->persister).lost,
					 0);
		run(10);
	}
}

static void an_endless_writer_is_no_progress(void **)
{
	const struct mount_option writable = { .key = str(WRITABLE_OPTION),
					       .value = str("true") };
	uint64_t since;

	other = fake_ufs_new("fake://other", 1);
	assert_int_equal(mount_with("/m/other", "fake://other", &writable, 1),
			 0);
	create("other/d", S_IFDIR | 0755, false);
	fake_ufs_set(other, &(struct fake_ufs_faults){ .min_ms = 100,
						       .max_ms = 3000 });
	write_file("a", 1, 100, FIRST);
	fake_ufs_hold(f.bucket, true);
	write_checkpoint("other/d", 100);
	since = persist_once("", true, 0).since;
	run(SHOWN_MS);
	for (unsigned i = 0; i < 30; i++) {
		if (i % 5 == 0)
			write_checkpoint("other/d", 200 + 100 * i);
		assert_true(persist_once("", true, since).stalled.len > 0);
	}
	assert_true(fake_ufs_numbers(other)->puts > 120);
	fake_ufs_hold(f.bucket, false);
}

static void a_long_backlog_does_not_delay_another_mount(void **)
{
	const struct mount_option writable = { .key = str(WRITABLE_OPTION),
					       .value = str("true") };
	struct ufs_stat st;
	char path[32];
	unsigned i;

	other = fake_ufs_new("fake://other", 1);
	assert_int_equal(mount_with("/m/other", "fake://other", &writable, 1),
			 0);
	create("d", S_IFDIR | 0755, false);
	set_bucket(3000, 0);
	for (i = 0; i < 4500; i++) {
		snprintf(path, sizeof(path), "d/%u", i);
		create(path, S_IFREG | 0644, false);
	}
	write_file("other/a", 1, 100, FIRST);
	run(SOON_MS);
	assert_int_equal(fake_ufs_stat(other, "a", &st), 0);
	assert_in_range(metric_value(METRIC_persist_steps), 1500, 4200);
	set_bucket(0, 0);
	run(10000);
	assert_true(bucket_has("d/4499"));
}

static void small_files_leave_memory_for_another_mount(void **)
{
	const struct mount_option writable = { .key = str(WRITABLE_OPTION),
					       .value = str("true") };
	char path[32];
	unsigned n = 0;
	int rv;

	other = fake_ufs_new("fake://other", 1);
	assert_int_equal(mount_with("/m/other", "fake://other", &writable, 1),
			 0);
	worker_limit_drafts(0, 64 << 10);
	do {
		snprintf(path, sizeof(path), "%u", n++);
		rv = try_write(create(path, S_IFREG | 0644, true));
	} while (!rv && n < 100);
	assert_int_equal(rv, -ENOSPC);
	assert_in_range(n, 35, 60);
	for (n = 0; n < 5; n++) {
		snprintf(path, sizeof(path), "other/%u", n);
		assert_int_equal(try_write(create(path, S_IFREG | 0644, true)),
				 0);
	}
}

static int teardown_both(void **state)
{
	const int rv = teardown_workers(state);

	fake_ufs_free(other);
	return rv;
}

TEST_MAIN(FLAT(a_storage_that_hangs_is_reported),
	  FLAT(a_retry_is_uploading_while_it_advances),
	  FLAT(each_finished_upload_is_progress),
	  FLAT(uploads_before_a_held_removal_are_progress),
	  FLAT(a_slow_storage_is_not_reported),
	  FLAT(a_log_on_a_failing_storage_stays_reported),
	  FLAT(the_age_of_a_log_outlasts_the_leader),
	  TEST(times_of_commands_stay_close),
	  FLAT(a_wait_for_readers_is_reported),
	  cmocka_unit_test_setup_teardown(
		  small_files_leave_memory_for_another_mount, setup_flat,
		  teardown_both),
	  cmocka_unit_test_setup_teardown(an_endless_writer_is_no_progress,
					  setup_flat, teardown_both),
	  FLAT(lost_files_and_missing_workers_are_reported),
	  FLAT(must_cache_files_age_but_do_not_stall),
	  FLAT(a_file_is_lost_after_its_upload_has_begun),
	  FLAT(no_file_is_lost_once_the_workers_are_back),
	  cmocka_unit_test_setup_teardown(
		  a_long_backlog_does_not_delay_another_mount, setup_flat,
		  teardown_both))
