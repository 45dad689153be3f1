/* Tests each rule of "Order of write-back" in doc/reference/write-path.md. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/persist_ops.h"
#include "wire/format.h"

enum { LARGE = 1 << 20, SLOW_MS = 10000, LONG_MS = 40000, TRIP_MS = 100 };
enum { UNHEARD_MS = 120000 }; /* A new leader waits so long for a worker. */

static const char *always; /* a key that the bucket must keep, or NULL */
static uint64_t op_views;  /* a measure of the scheduler's work */

bool __real_persist_ops_get(const struct namespace *ns, uint64_t number,
			    struct persist_op_view *out);
bool __wrap_persist_ops_get(const struct namespace *ns, uint64_t number,
			    struct persist_op_view *out);

bool __wrap_persist_ops_get(const struct namespace *ns, uint64_t number,
			    struct persist_op_view *out)
{
	op_views++;
	return __real_persist_ops_get(ns, number, out);
}

static uint64_t upload_ms(void *, const char *path, uint64_t)
{
	return strstr(path, "stuck")  ? 100 * LONG_MS
	       : strstr(path, "slow") ? SLOW_MS
				      : 0;
}

static void on_changed(void *, const char *)
{
	assert_true(!always || bucket_has(always));
}

static int set_option(const char *name, const char *value)
{
	const struct mount_option options[] = {
		{ .key = str(WRITABLE_OPTION), .value = str("true") },
		{ .key = str(name), .value = str(value) },
	};

	return mount_with("/m", URI, options, 2);
}

/* Starts with the stored files a/old and b/old. */
static void start_variant(void **state, unsigned variant)
{
	print_message("# variant %u\n", variant);
	if (variant) {
		teardown_workers(state);
		setup_flat(state);
	}
	always = NULL;
	create("a", S_IFDIR | 0755, false);
	create("b", S_IFDIR | 0755, false);
	write_file("a/old", 1, 10, SECOND);
	write_file("b/old", 1, 10, SECOND);
	persist("");
	assert_int_equal(list("/m"), 0);
	fake_ufs_observe(f.bucket, (struct fake_ufs_observer){ NULL, upload_ms,
							       on_changed });
}

static const char *path_of(const char *prefix, unsigned number)
{
	static char path[64];

	snprintf(path, sizeof(path), "%s%u", prefix, number);
	return path;
}

static void give_name_to_new_file(unsigned way)
{
	if (way == 0) { /* a swap of directories */
		move("a", "a.old");
		move("tmp", "a");
		take_away("a.old", REMOVE_ALL);
	} else if (way == 1) {
		take_away("a", REMOVE_ALL);
		move("tmp", "a");
	} else if (way == 2) {
		move("a/old", "a/backup");
		move("tmp/old", "a/old");
	} else if (way == 3) { /* a conditional put */
		move("a/old", "a/backup");
		assert_int_equal(try_move_if("tmp/old", "a/old", 0), 0);
	} else { /* a copy onto the key */
		move("b/old", "a/old");
		move("tmp/old", "a/old");
	}
}

static void no_request_overtakes_an_upload(void **state)
{
	for (unsigned i = 0; i < 10; i++) {
		start_variant(state, i);
		always = i % 5 == 3 ? NULL : "a/old";
		create("tmp", S_IFDIR | 0755, false);
		write_file("slow", 2, LARGE, FIRST);
		write_file("tmp/old", 2, LARGE, FIRST);
		give_name_to_new_file(i % 5);
		run(SOON_MS);
		if (i >= 5)
			master_again();
		persist("");
		assert_stored("a/old", 2, LARGE);
		assert_int_equal(bucket()->overtaken + bucket()->staged, 0);
	}
}

/* The data is a new file, or replaces one. */
static void only_a_background_commit_overtakes_data(void **state)
{
	for (unsigned i = 0; i < 4; i++) {
		start_variant(state, i);
		write_file(i < 2 ? "a/other" : "a/slow", 1, 10, BOTH);
		persist("");
		write_file("a/slow", 2, 10, BOTH);
		next_commit_flags = COMMIT_EXTENDS | COMMIT_GROWING |
				    (i % 2 ? COMMIT_PACED : 0);
		write_file("b/old", 1, 20, BOTH);
		run(SLOW_MS);
		assert_stored("b/old", 1, i % 2 ? 20 : 10);
		run(SLOW_MS);
		assert_stored("b/old", 1, 20);
	}
}

/* The new file may be a marker, so it follows the first replacement. */
static void a_replacement_follows_a_late_marker(void **state)
{
	start_variant(state, 0);
	write_file("a/old", 2, 10, BOTH);
	write_file("a/slow", 2, 10, BOTH);
	write_file("b/old", 2, LARGE, BOTH);
	run(SLOW_MS);
	assert_stored("b/old", 1, 10);
	run(SLOW_MS);
	assert_stored("b/old", 2, LARGE);
}

/* The job renames a file, a directory, or one of several pages. */
static void nothing_waits_for_the_deletes_of_a_rename(void **state)
{
	for (unsigned i = 0; i < 3; i++) {
		start_variant(state, i);
		for (unsigned n = 0; i == 2 && n < 1100; n++)
			fake_ufs_put(f.bucket, path_of("a/", n), 1);
		fake_ufs_set(f.bucket,
			     &(struct fake_ufs_faults){ .undeletable = "a/" });
		move(i ? "a" : "a/old", "c");
		run(SOON_MS);
		write_file("b/old", 2, 10, FIRST);
		run(SLOW_MS);
		assert_stored("b/old", 2, 10);
		assert_true(bucket_has(i ? "c/old" : "c"));
		fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
		persist("");
		assert_false(bucket_has("a/old"));
	}
}

static void a_marker_waits_for_no_removal(void **state)
{
	start_variant(state, 0);
	write_file("b/part", 1, 10, FIRST);
	persist("");
	write_file("a/stuck", 2, 10, FIRST);
	take_away("b/old", REMOVE_FILE);
	run(SOON_MS);
	write_file("b/_SUCCESS", 2, 10, FIRST);
	run(SOON_MS);
	assert_string_equal(bucket_paths(), "a/old b/_SUCCESS b/old b/part ");
}

/* A shard is open at any time. */
static void a_new_directory_delays_steps_once(void **state)
{
	uint64_t shard = 0, next, saved = 0;

	start_variant(state, 0);
	assert_int_equal(set_option("acached.step-wait", "never"), -EINVAL);
	assert_int_equal(set_option("acached.step-wait", "40s"), 0);
	create("d", S_IFDIR | 0755, false);
	for (unsigned n = 100; n < 200; n++, shard = next) {
		next = create(path_of("d/", n), S_IFREG | 0644, true);
		if (shard)
			commit(shard, n, 10, FIRST, WRITE_ASYNC_THROUGH);
		write_file("a/old", n, n, FIRST);
		run(1000);
		fake_ufs_content(f.bucket, "a/old", &saved);
		assert_true(n > 137 || !bucket_has("d/100"));
		assert_true(n < 142 || saved + 18 > n);
		assert_null(strstr(warnings(), "closed files"));
	}
}

static void only_lone_replacements_of_small_files_are_staged(void **state)
{
	for (unsigned i = 0; i < 4; i++) {
		start_variant(state, i);
		create("d", S_IFDIR | 0755, false);
		for (unsigned version = 1; version <= 2; version++) {
			for (unsigned n = 0; n < (i % 2 ? 50 : 3); n++)
				write_file(path_of("d/", n), version, 10,
					   i < 2 ? FIRST : BOTH);
			take_away(version == 1 ? "a/old" : "b/old",
				  REMOVE_FILE);
			persist("");
		}
		/* The last file of a series may be its marker. */
		assert_int_equal(bucket()->stages, i >= 2 ? 0 : i ? 1 : 3);
	}
}

static void retire_save(unsigned way)
{
	if (way == 1) {
		take_away("d", REMOVE_ALL);
	} else if (way == 2) {
		take_away("d/rank/stuck", REMOVE_FILE);
		take_away("d/config", REMOVE_FILE);
		take_away("d/rank", REMOVE_DIRECTORY);
		take_away("d", REMOVE_DIRECTORY);
	} else if (way) {
		move("d", "previous");
		if (way == 4)
			take_away("previous", REMOVE_ALL);
	}
}

/* The leader changes never, before the loss, or before the recovery. */
static void a_partly_stored_directory_goes_aside(void **state)
{
	for (unsigned i = 0; i < 15; i++) {
		start_variant(state, i);
		create("d", S_IFDIR | 0755, false);
		create("d/rank", S_IFDIR | 0755, false);
		write_file("d/config", 2, 10, FIRST);
		write_file("d/rank/stuck", 2, 10, FIRST);
		take_away("a", REMOVE_ALL);
		run(SOON_MS);
		assert_true(bucket_has("d/config"));
		write_file("next", 3, 10, FIRST);
		retire_save(i % 5);
		if (i / 5 == 1)
			master_again();
		worker_crash(0);
		run(LONG_MS);
		if (i / 5 == 2)
			master_again();
		assert_int_equal(set_option("acached.recover", "auto"), 0);
		run((i < 5 ? 0 : UNHEARD_MS) + SLOW_MS);
		assert_int_equal(stat_path("/m/d", false), -ENOENT);
		assert_int_equal(stat_path("/m/a/old", false), 0);
		assert_memory_equal(bucket_paths(), ".recovered-", 11);
		assert_string_equal(strchr(bucket_paths(), '/'),
				    "/d.kept/config a/old b/old ");
	}
}

/* No attempt fails or hangs: the marker is held behind a refused file. */
static void waiting_files_cause_a_warning(void **state)
{
	start_variant(state, 0);
	assert_int_equal(set_option("acached.step-wait", "30s"), 0);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .locked = "locked" });
	write_file("a/locked", 2, LARGE, FIRST);
	write_file("a/_SUCCESS", 2, 10, FIRST);
	run(55000);
	assert_null(strstr(warnings(), "closed files"));
	run(15000);
	assert_non_null(
		strstr(warnings(), "closed files below /m are waiting"));
}

/* Each task passes through one name, or through one directory. */
static void changes_of_one_name_take_linear_time(void **state)
{
	enum { TASKS = 400 };
	char name[16] = "busy";

	for (unsigned i = 0; i < 2; i++) {
		start_variant(state, i);
		for (unsigned n = 0; n < TASKS; n++)
			create(path_of("a/", n), S_IFREG | 0644, false);
		persist("");
		fake_ufs_hold(f.bucket, true);
		for (unsigned n = 0; n < TASKS; n++) {
			if (i) {
				create("busy", S_IFDIR | 0755, false);
				snprintf(name, sizeof(name), "busy/%u", n);
			}
			move(path_of("a/", n), name);
			take_away(name, REMOVE_FILE);
			if (i)
				take_away("busy", REMOVE_DIRECTORY);
		}
		write_file("busy", 2, 10, FIRST);
		op_views = 0;
		for (unsigned ms = 0; ms < SOON_MS;
		     ms += TRIP_MS, op_views = 0) {
			run(TRIP_MS);
			assert_in_range(op_views, 0, 60 * TASKS);
		}
		fake_ufs_hold(f.bucket, false);
		persist("");
		assert_string_equal(bucket_paths(), "a/old b/old busy ");
	}
}

TEST_MAIN(FLAT(no_request_overtakes_an_upload),
	  FLAT(only_a_background_commit_overtakes_data),
	  FLAT(a_replacement_follows_a_late_marker),
	  FLAT(nothing_waits_for_the_deletes_of_a_rename),
	  FLAT(a_marker_waits_for_no_removal),
	  FLAT(a_new_directory_delays_steps_once),
	  FLAT(only_lone_replacements_of_small_files_are_staged),
	  FLAT(a_partly_stored_directory_goes_aside),
	  FLAT(waiting_files_cause_a_warning),
	  FLAT(changes_of_one_name_take_linear_time))
