/* Recovery from lost files: the call `recover`, and the mount option. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/dropped.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/workers/workers.h"
#include "runtime/report/metrics.h"

#define SHARD   10000
#define GONE_MS (WORKERS_DEAD_MS + 1000)
/* A new leader waits this long for a worker of which it knows nothing. */
#define UNHEARD_MS 120000

static uint64_t counts[RECOVERED_KINDS];
static char last_listed[64]; /* the path of the reply's last change */

static void on_recover(struct rpc_pending *p, int code, const void *reply)
{
	const struct recover_reply *r = reply;

	end(p, code);
	if (code)
		return;
	memcpy(counts, r->counts.at, sizeof(counts));
	for (size_t i = 0; i < r->paths.n; i++)
		snprintf(last_listed, sizeof(last_listed), "%.*s",
			 (int)r->paths.at[i].len,
			 (const char *)r->paths.at[i].ptr);
}

static void recover_start(const char *path, bool confirm, uint64_t max_lost)
{
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(recover), &f.pending,
		 &(struct recover_request){ bytes(path), confirm, max_lost },
		 on_recover);
}

static void recover(const char *path)
{
	for (unsigned i = 0; i < 60; i++) {
		recover_start(path, true, UINT64_MAX);
		if (await() != -EBUSY)
			break;
		run(500);
	}
	if (f.code)
		fail_msg("%s", f.text);
}

static void on_file(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	f.flag = !code && ((const struct file_reply *)reply)->gone;
}

static bool is_gone(const char *path)
{
	const struct file_request req = { .id = id_of(path) };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(file), &f.pending, &req, on_file);
	assert_int_equal(await(), 0);
	return f.flag;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Shows a kept entry as ".NAME~". */
static const char *names(const char *dir)
{
	static char all[1024];
	char found[64][128], path[256];
	size_t len = 0, n;

	assert_int_equal(list(dir), 0);
	for (n = 0; n < f.n; n++)
		snprintf(found[n], sizeof(found[n]), "%.100s", f.names[n]);
	for (size_t i = n; i-- > 0;) {
		char *suffix = strstr(found[i], ".recovered");

		if (!suffix)
			continue;
		assert_ptr_equal(suffix, found[i]);
		snprintf(path, sizeof(path), "%s/%.100s", dir, found[i]);
		memcpy(suffix, "~", 2);
		assert_int_equal(list(path), 0);
		for (size_t k = 0; k < f.n; k++)
			snprintf(found[k ? n++ : i], sizeof(*found), ".%.*s~",
				 (int)(strlen(f.names[k]) - strlen(".kept")),
				 f.names[k]);
	}
	qsort(found, n, sizeof(*found), compare_names);
	all[0] = '\0';
	for (size_t i = 0; i < n; i++)
		len += (size_t)snprintf(all + len, sizeof(all) - len, "%.100s ",
					found[i]);
	return all;
}

static uint64_t length_of(const char *path)
{
	assert_int_equal(stat_path(path, false), 0);
	return f.length;
}

static const char *stored_as(const char *name)
{
	const char *path;

	for (size_t i = 0; (path = fake_ufs_path(f.bucket, i)); i++)
		if (strstr(path, ".recovered-") && strstr(path, name))
			return path;
	fail_msg("no %s in %s", name, bucket_paths());
	return NULL;
}

static void make_dir(const char *path)
{
	create(path, S_IFDIR | 0755, false);
}

static void first_checkpoint(void)
{
	make_dir("s1");
	write_file("s1/a", 1, SHARD, FIRST);
	write_file("s1/b", 2, SHARD, SECOND);
	write_file("latest", 3, 1, SECOND);
	persist("");
}

/* The first worker vanishes with this file. */
static void write_and_lose(const char *path)
{
	write_file(path, 4, SHARD + 1, FIRST);
	worker_crash(0);
}

static void second_checkpoint(void)
{
	make_dir("s2");
	write_file("s2/b", 5, SHARD, SECOND);
	write_and_lose("s2/a");
	write_file("tmp", 6, 2, SECOND);
	move("tmp", "latest");
	take_away("s1/a", REMOVE_FILE);
	take_away("s1/b", REMOVE_FILE);
	take_away("s1", REMOVE_DIRECTORY);
}

static void assert_first_checkpoint(const char *top)
{
	assert_int_equal(length_of("/m/latest"), 1);
	assert_int_equal(length_of("/m/s1/a"), SHARD);
	if (top)
		assert_string_equal(names("/m"), top);
	persist("");
	assert_stored("latest", 3, 1);
	assert_stored("s1/a", 1, SHARD);
	assert_stored("s1/b", 2, SHARD);
	recover("/m");
	for (size_t i = 0; i < RECOVERED_KINDS; i++)
		assert_int_equal(counts[i], 0);
	namespace_check(master_namespace(f.master.master));
}

static void a_rotation_is_undone(void **)
{
	first_checkpoint();
	second_checkpoint();
	run(GONE_MS + FENCED_MS);
	recover_start("/m", false, 0);
	assert_int_equal(await(), 0);
	assert_int_equal(counts[RECOVERED_LOST], 1);
	assert_int_equal(counts[RECOVERED_REMOVAL], 3);
	recover_start("/m", true, 0);
	assert_int_equal(await(), -ECANCELED);
	assert_string_equal(names("/m"), "latest s2 ");

	recover("/m");
	assert_first_checkpoint(".latest~ .s2~ latest s1 ");
	assert_stored(stored_as("latest."), 6, 2);
	assert_false(bucket_has("s2/b"));
	take_away("s1", REMOVE_ALL);
	persist("");
	assert_false(bucket_has("s1/a"));
}

static void changes_held_above_the_path_are_included(void **)
{
	first_checkpoint();
	second_checkpoint();
	run(GONE_MS);
	recover("/m/s2");
	assert_first_checkpoint(".latest~ latest s1 s2 ");
}

static void the_lost_file_may_have_been_removed(void **)
{
	first_checkpoint();
	second_checkpoint();
	run(GONE_MS);
	take_away("s2/a", REMOVE_FILE);
	run(FENCED_MS);
	recover("/m");
	assert_first_checkpoint(".latest~ latest s1 s2 ");
}

/* The name only resembles those of entries that are set aside. */
static void a_loss_below_any_name_holds_removals(void **)
{
	first_checkpoint();
	make_dir("s2.incomplete-1.recovered-1");
	write_and_lose("s2.incomplete-1.recovered-1/a");
	take_away("s1", REMOVE_ALL);
	run(GONE_MS + FENCED_MS);
	assert_stored("s1/a", 1, SHARD);
}

static void a_replaced_directory_returns(void **)
{
	first_checkpoint();
	make_dir("new");
	write_file("new/b", 5, SHARD, SECOND);
	write_and_lose("new/a");
	move("s1", "old");
	run(100);
	move("new", "s1");
	take_away("old", REMOVE_ALL);
	run(GONE_MS);
	recover("/m");
	assert_first_checkpoint(".s1~ latest s1 ");
	assert_stored(stored_as("s1.kept/b"), 5, SHARD);
}

static void a_marker_that_moves_back_is_set_aside(void **)
{
	first_checkpoint();
	make_dir("new");
	write_file("new/c", 5, SHARD, SECOND);
	persist("");
	write_and_lose("new/a");
	write_file("new/b", 6, 1, SECOND);
	take_away("s1/b", REMOVE_FILE);
	take_away("s1", REMOVE_ALL);
	move("new", "s1");
	run(GONE_MS);
	recover("/m");
	assert_first_checkpoint("latest new s1 ");
	assert_string_equal(names("/m/new"), ".b~ c ");
}

/* The job gives the name of a removed file to one that it rewrites. */
static void a_rewritten_file_is_set_aside_once(void **state)
{
	for (unsigned moves_first = 0; moves_first < 2; moves_first++) {
		setup_flat(state);
		write_file("y", 7, 7, SECOND);
		first_checkpoint();
		write_and_lose("shard");
		take_away("y", REMOVE_FILE);
		if (!moves_first)
			write_file("latest", 8, 8, SECOND);
		move("latest", "y");
		if (moves_first)
			write_file("y", 8, 8, SECOND);
		run(GONE_MS);
		recover("/m");
		assert_first_checkpoint(moves_first ? ".latest~ latest s1 y "
						    : ".y~ latest s1 y ");
		assert_stored("y", 7, 7);
		teardown_workers(state);
	}
}

static void incomplete_directories_are_set_aside(void **)
{
	first_checkpoint();
	make_dir("tmp");
	make_dir("s3");
	write_file("tmp/b", 5, SHARD, SECOND);
	write_file("tmp/a", 6, SHARD, FIRST);
	move("tmp", "s2");
	write_file("s3/a", 7, SHARD, FIRST);
	write_and_lose("s1/extra");
	run(GONE_MS);
	recover("/m");
	assert_first_checkpoint(".s2~ .s3~ latest s1 ");
}

/* The leader has noted the loss.  Its successor finds out by itself. */
static void change_leader(void)
{
	run(FENCED_MS);
	master_again();
	run(UNHEARD_MS);
}

static void a_marker_goes_aside_with_its_data(void **state)
{
	for (unsigned leaders = 1; leaders <= 2; leaders++) {
		setup_flat(state);
		first_checkpoint();
		make_dir("s2");
		write_file("s2/b", 5, SHARD, SECOND);
		write_file("done", 6, 1, SECOND);
		write_file("s2/a", 4, 1 << 20, FIRST);
		worker_crash(0);
		run(GONE_MS);
		if (leaders == 2)
			change_leader();
		recover("/m");
		assert_first_checkpoint(".done~ .s2~ latest s1 ");
		teardown_workers(state);
	}
}

static void a_file_that_was_moved_in_later_stays(void **)
{
	write_file("best", 7, 7, SECOND);
	first_checkpoint();
	make_dir("s2");
	write_file("s2/b", 5, SHARD, SECOND);
	write_and_lose("s2/a");
	run(GONE_MS + FENCED_MS);
	move("best", "s2/best");
	change_leader();
	recover("/m");
	assert_first_checkpoint("latest s1 s2 ");
	assert_stored("s2/best", 7, 7);
}

/* The job renames a stored directory into the incomplete one. */
/* The step of the move is still waiting when the job adds the lost file. */
static void a_directory_that_a_move_has_filled_stays(void **)
{
	first_checkpoint();
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .min_ms = 5000,
							  .max_ms = 5000 });
	write_file("other", 5, SHARD, SECOND);
	make_dir("best");
	move("s1/b", "best/b");
	run(SOON_MS);
	write_and_lose("best/a");
	run(4 * (GONE_MS + FENCED_MS));
	assert_true(bucket_has("best/b"));
	recover("/m");
	assert_int_equal(length_of("/m/best/b"), SHARD);
}

static void a_held_move_keeps_no_incomplete_directory(void **)
{
	first_checkpoint();
	make_dir("s2");
	write_and_lose("s2/a");
	run(GONE_MS + FENCED_MS);
	move("s1", "s2/s1");
	run(FENCED_MS);
	recover("/m");
	assert_first_checkpoint(".s2~ latest s1 ");
}

/* The file leaves the incomplete directory when its rename is undone. */
static void a_rewritten_file_that_moves_back_goes_aside(void **state)
{
	for (unsigned with_dir = 0; with_dir < 2; with_dir++) {
		setup_flat(state);
		first_checkpoint();
		make_dir("s2");
		write_and_lose("s2/lost");
		move(with_dir ? "s1" : "s1/a", with_dir ? "s2/s1" : "s2/a");
		write_file(with_dir ? "s2/s1/a" : "s2/a", 8, 8, SECOND);
		run(GONE_MS + FENCED_MS);
		recover("/m");
		assert_first_checkpoint(".s2~ latest s1 ");
		assert_string_equal(names("/m/s1"), ".a~ a b ");
		assert_stored(stored_as("a.kept"), 8, 8);
		teardown_workers(state);
	}
}

/* The rename comes after the directory has begun to be stored. */
static void an_incomplete_directory_that_moves_back_goes_aside(void **)
{
	first_checkpoint();
	make_dir("s2");
	write_file("s2/b", 5, SHARD, SECOND);
	write_and_lose("s2/a");
	run(SOON_MS);
	assert_true(bucket_has("s2/b"));
	move("s2", "last");
	run(GONE_MS + FENCED_MS);
	recover_start("/m", false, 0);
	assert_int_equal(await(), 0);
	assert_string_equal(last_listed, "/m/s2");
	recover("/m");
	assert_first_checkpoint(".s2~ latest s1 ");
}

static void a_late_link_keeps_no_incomplete_directory(void **)
{
	first_checkpoint();
	make_dir("s2");
	write_file("s2/b", 5, 1 << 20, SECOND);
	write_file("s2/a", 4, 1 << 20, FIRST);
	worker_crash(0);
	run(GONE_MS + FENCED_MS);
	hard_link("s2/b", "link");
	run(FENCED_MS);
	recover("/m");
	assert_first_checkpoint(".s2~ latest link s1 ");
}

static void a_slow_upload_does_not_hide_held_changes(void **)
{
	first_checkpoint();
	make_dir("d");
	persist("");
	write_file("d/slow", 5, SHARD, SECOND);
	write_and_lose("shard");
	write_file("latest", 6, 2, SECOND);
	fake_ufs_hold(f.bucket, true);
	take_away("s1", REMOVE_ALL);
	run(GONE_MS);
	recover("/m");
	fake_ufs_hold(f.bucket, false);
	assert_first_checkpoint(".latest~ d latest s1 ");
	assert_stored("d/slow", 5, SHARD);
}

static void all_names_of_a_lost_file_are_dropped(void **)
{
	first_checkpoint();
	write_and_lose("a");
	hard_link("a", "b");
	run(GONE_MS);
	recover("/m");
	assert_first_checkpoint("latest s1 ");
}

static void a_link_does_not_store_a_held_file(void **)
{
	first_checkpoint();
	write_and_lose("shard");
	run(8000); /* The next step is still open when the loss is known. */
	write_file("latest", 6, 1 << 20, SECOND);
	hard_link("latest", "link");
	run(GONE_MS + 4 * FENCED_MS);
	recover("/m");
	assert_first_checkpoint(".latest~ latest link s1 ");
	assert_stored("link", 6, 1 << 20);
}

/* The held change is a replacement or a rename. */
static void a_late_link_does_not_store_a_held_file(void **state)
{
	for (unsigned i = 0; i < 8; i++) {
		const size_t size = i % 2 ? 2 : 1 << 20;
		const char *link = i / 2 % 2 ? "link" : "d/link";

		print_message("# variant %u\n", i);
		setup_flat(state);
		make_dir("d");
		write_file("next", 6, size, SECOND);
		first_checkpoint();
		write_and_lose("shard");
		if (i < 4)
			write_file("latest", 6, size, SECOND);
		else
			move("next", "latest");
		run(GONE_MS + FENCED_MS);
		hard_link("latest", link);
		run(4 * FENCED_MS);
		assert_stored("latest", 3, 1);
		assert_int_equal(bucket_has(link), i < 4);
		recover("/m");
		assert_first_checkpoint(NULL);
		/* A small, held one above the lost file may be a marker. */
		assert_stored(i == 7 ? stored_as("link.") : link, 6, size);
		teardown_workers(state);
	}
}

static void a_refused_file_is_kept(void **)
{
	first_checkpoint();
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .locked = "locked" });
	write_file("locked", 4, SHARD, FIRST);
	take_away("s1", REMOVE_ALL);
	run(SOON_MS);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	recover("/m");
	assert_first_checkpoint(".locked~ latest s1 ");
	assert_stored(stored_as("locked."), 4, SHARD);
}

static void work_after_the_loss_stays(void **)
{
	first_checkpoint();
	second_checkpoint();
	run(GONE_MS + FENCED_MS);
	write_file("s2/c", 7, 7, SECOND);
	write_file("latest", 8, 8, SECOND);
	recover("/m");
	write_file("s2/a", 9, 9, SECOND);
	worker_up(0);
	run(SOON_MS);
	persist("");
	assert_stored("s2/c", 7, 7);
	assert_stored("latest", 8, 8);
	assert_stored("s2/a", 9, 9);
	assert_stored("s1/a", 1, SHARD);
}

static void many_changes_survive_a_crash_midway(void **)
{
	char path[16];
	uint64_t ended;

	put_many(2100);
	first_checkpoint();
	write_and_lose("a/new");
	for (unsigned i = 0; i < 2100; i++) {
		snprintf(path, sizeof(path), "a/%03u", i);
		take_away(path, REMOVE_FILE);
	}
	run(GONE_MS + FENCED_MS);
	ended = persist_ops_totals(master_namespace(f.master.master)).ended;
	sim_disk_delay(f.master.disk, 5);
	recover_start("/m", true, 1);
	while (!f.calls &&
	       persist_ops_totals(master_namespace(f.master.master)).ended ==
		       ended)
		run(1);
	master_again();
	await();
	run(GONE_MS);
	recover("/m");
	assert_in_range(counts[RECOVERED_REMOVAL], 1, 1100);
	assert_first_checkpoint("a latest s1 ");
	assert_int_equal(bucket()->removes, 0);
	assert_int_equal(stat_path("/m/a/2099", false), 0);
}

/* The command may come at any time after the start of a leader. */
static void a_new_leader_recovers_alike(void **state)
{
	for (unsigned ms = 0; ms < GONE_MS + FENCED_MS; ms += 1900) {
		print_message("# after %u ms\n", ms);
		setup_flat(state);
		first_checkpoint();
		second_checkpoint();
		run(GONE_MS + FENCED_MS);
		master_again();
		run(ms);
		for (recover("/m"); !counts[RECOVERED_LOST]; recover("/m"))
			run(500);
		assert_int_equal(counts[RECOVERED_REMOVAL], 3);
		assert_first_checkpoint(".latest~ .s2~ latest s1 ");
		teardown_workers(state);
	}
}

/* ---- without a command ---- */

static void set_option(const char *value)
{
	const struct mount_option options[] = {
		{ .key = str(WRITABLE_OPTION), .value = str("true") },
		{ .key = str("acached.recover"), .value = str(value) },
	};

	assert_int_equal(mount_with("/m", URI, options, 2), 0);
}

static void a_mount_recovers_by_itself(void **)
{
	const uint64_t before = metric_value(METRIC_recovered_files);

	set_option("auto");
	first_checkpoint();
	second_checkpoint();
	run(GONE_MS + FENCED_MS);
	assert_int_equal(metric_value(METRIC_recovered_files), before + 1);
	assert_string_equal(names("/m"), ".latest~ .s2~ latest s1 ");
	recover("/m"); /* acknowledges the loss */
	assert_first_checkpoint(".latest~ .s2~ latest s1 ");
}

static void the_option_may_give_a_delay(void **)
{
	set_option("30s");
	first_checkpoint();
	write_and_lose("latest");
	assert_false(is_gone("latest"));
	run(GONE_MS + 25000);
	assert_true(is_gone("latest"));
	run(10000);
	assert_int_equal(length_of("/m/latest"), 1);
	recover("/m"); /* acknowledges the loss */
	assert_first_checkpoint("latest s1 ");
}

static void a_restart_of_the_cluster_is_no_loss(void **)
{
	set_option("auto");
	first_checkpoint();
	second_checkpoint();
	worker_crash(1);
	master_again();
	worker_up(1);
	run(3 * GONE_MS);
	assert_false(is_gone("s2/a"));
	recover("/m");
	worker_up(0);
	persist("");
	assert_string_equal(bucket_paths(), "latest s2/a s2/b ");
	assert_stored("latest", 6, 2);
}

/* ---- reports of dropped files ---- */

static size_t n_dropped;

static void on_unstored(struct rpc_pending *p, int code, const void *reply)
{
	const struct unstored_reply *r = reply;

	end(p, code);
	n_dropped = 0;
	f.text[0] = '\0';
	for (size_t i = 0; !code && i < r->paths.n; i++)
		if (r->reasons.at[i] == UNSTORED_DROPPED && !n_dropped++)
			snprintf(f.text, sizeof(f.text), "%.*s",
				 (int)r->paths.at[i].len,
				 (const char *)r->paths.at[i].ptr);
}

/* Returns the first dropped path that is reported for the tree, or "". */
static const char *dropped(const char *top)
{
	const struct unstored_request req = { .ino = id_of(top),
					      .dropped = true };

	namespace_check(master_namespace(f.master.master));
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(unstored), &f.pending, &req,
		 on_unstored);
	assert_int_equal(await(), 0);
	return f.text;
}

/* Loses out/task/part, and `more` files in out/many. */
static void drop_part(unsigned more)
{
	char path[32];

	set_option("auto");
	make_dir("out");
	make_dir("out/task");
	make_dir("out/many");
	make_dir("ou");
	write_file("out/task/part", 1, 1, SECOND);
	write_file("out/many/old", 1, 1, SECOND);
	persist("");
	fake_ufs_hold(f.bucket, true);
	while (more--) {
		snprintf(path, sizeof(path), "out/many/%u", more);
		write_file(path, 1, 1, FIRST);
	}
	write_and_lose("out/task/part");
	fake_ufs_hold(f.bucket, false);
	run(GONE_MS + 2 * FENCED_MS);
	assert_int_equal(length_of("/m/out/task/part"), 1);
	assert_string_equal(dropped("out/task"), "/m/out/task/part");
	assert_string_equal(dropped("ou"), "");
}

static void a_loss_is_reported_for_an_hour(void **)
{
	drop_part(0);
	set_mode("out/task/part", 0600);
	move("out", "away");
	move("away", "out");
	write_file("out/part", 2, 2, SECOND);
	take_away("out/task", REMOVE_ALL);
	move("out", "final");
	master_again();
	run(DROPPED_MS - 120000);
	assert_string_equal(dropped(""), "/m/out/task/part");
	assert_string_equal(dropped("final"), "/m/final/task/part");
	run(120000);
	assert_string_equal(dropped(""), "");
}

static void write_part_again(unsigned way)
{
	make_dir("tmp");
	write_file("tmp/part", 2, 2, SECOND);
	if (way == 0) {
		write_file("out/task/part", 2, 2, SECOND);
	} else if (way == 1) {
		move("tmp/part", "out/task/part");
	} else if (way == 2) {
		take_away("out/task/part", REMOVE_FILE);
		hard_link("tmp/part", "out/task/part");
	} else {
		move("out/task", "out/old");
		if (way == 3)
			move("tmp", "out/task");
		else
			write_file("out/old/part", 2, 2, SECOND);
	}
}

static void writing_the_name_ends_the_report(void **state)
{
	for (unsigned way = 0; way < 5; way++) {
		print_message("# way %u\n", way);
		setup_flat(state);
		drop_part(0);
		write_part_again(way);
		take_away("out", REMOVE_ALL);
		assert_string_equal(dropped(""), "");
		teardown_workers(state);
	}
}

static void many_losses_are_summarized_and_acknowledged(void **)
{
	drop_part(DROPPED_KEPT + 50);
	assert_string_equal(dropped("out"), "/m/out/many");
	assert_int_equal(n_dropped, DROPPED_KEPT);
	recover_start("/m", false, 0);
	assert_int_equal(await(), 0);
	recover("/m/out/many/old");
	assert_string_equal(dropped("out/many/old"), "/m/out/many");
	recover("/m/out/many");
	assert_int_equal(counts[RECOVERED_DROPPED], DROPPED_KEPT - 1);
	assert_string_equal(dropped("out"), "/m/out/task/part");
	recover("/");
	assert_string_equal(dropped(""), "");
}

/* ---- any changes ---- */

/* Renames and removals in the top directory are all held. */
static void random_change(unsigned *seed)
{
	static const char *const pool[] = { "s1", "latest", "x", "y" };
	const char *a = pool[rand_r(seed) % 4], *b = pool[rand_r(seed) % 4];
	const int what = rand_r(seed) % 8;
	char path[32];
	bool exists;

	snprintf(path, sizeof(path), "/m/%s", a);
	exists = stat_path(path, false) == 0;
	if (exists && what < 4)
		try_move(a, b, what == 0);
	else if (exists && what < 6)
		take_away(a, REMOVE_ALL);
	else if (!exists && what < 3)
		make_dir(a);
	else if (exists && S_ISDIR(f.mode))
		write_file(strncat(path, "/c", 3) + 3, 7, 7, SECOND);
	else
		write_file(a, 8, 8, SECOND);
	run(rand_r(seed) % 8 ? 1 : 1100);
}

static void any_held_changes_are_undone(void **state)
{
	const char *many = getenv("SEEDS");

	for (unsigned i = 0; i < (many ? strtoul(many, NULL, 10) : 8); i++) {
		unsigned seed = i;

		print_message("# seed %u\n", i);
		(i % 2 ? setup_flat : setup_directories)(state);
		first_checkpoint();
		make_dir("d");
		write_and_lose("d/shard");
		for (unsigned n = 0; n < 12; n++)
			random_change(&seed);
		run(GONE_MS);
		recover("/m");
		assert_first_checkpoint(NULL);
		teardown_workers(state);
	}
}

/* Makes a change in one of three directories.  The directory n may be new. */
static void random_save(unsigned *seed, unsigned workers)
{
	static const char *const pool[] = { "latest", "done", "s1/a", "s1/c",
					    "n/a",    "n/b",  "n",    "m" };
	const char *a = pool[rand_r(seed) % 8], *b = pool[rand_r(seed) % 8];
	const int what = rand_r(seed) % 8;
	const size_t size = rand_r(seed) % 2 ? 2 : 1 << 20;
	const bool is_dir = !a[1], has_n = stat_path("/m/n", false) == 0;
	char from[32], to[32];
	bool has_a, has_b;

	snprintf(from, sizeof(from), "/m/%s", a);
	snprintf(to, sizeof(to), "/m/%s", b);
	has_a = stat_path(from, false) == 0;
	has_b = stat_path(to, false) == 0;
	if (!has_n && (*a == 'n' || *b == 'n'))
		make_dir("n");
	else if (is_dir && has_a)
		try_move(a, *a == 'n' ? "m" : "n", false);
	else if (has_a && what == 0)
		take_away(a, REMOVE_FILE);
	else if (has_a && what == 1 && b[1])
		try_move(a, b, false);
	else if (has_a && what < 4 && b[1] && !has_b)
		hard_link(a, b);
	else if (!is_dir)
		write_file(a, 8, size, workers);
}

/* Returns the names that are left after a recovery.  The caller frees them. */
static char *recover_random_saves(unsigned seed, bool changes_leader)
{
	static const char *const dirs[] = { "/m", "/m/s1", "/m/n", "/m/m" };
	char *all = mem_alloc(4096);

	first_checkpoint();
	make_dir("n");
	for (unsigned n = (unsigned)rand_r(&seed) % 6; n; n--)
		random_save(&seed, SECOND);
	write_file(stat_path("/m/n", false) || seed % 3 == 0 ? "lost"
							     : "n/lost",
		   4, seed % 2 ? SHARD : 1 << 20, FIRST);
	worker_crash(0);
	for (unsigned n = (unsigned)rand_r(&seed) % 8; n; n--)
		random_save(&seed, SECOND);
	run(GONE_MS + FENCED_MS);
	for (unsigned n = (unsigned)rand_r(&seed) % 3; n; n--)
		random_save(&seed, SECOND);
	run(FENCED_MS);
	if (changes_leader)
		change_leader();
	recover("/m");
	persist("");
	for (size_t i = 0; i < ARRAY_SIZE(dirs); i++)
		snprintf(all + strlen(all), 4096 - strlen(all), "%s: %s",
			 dirs[i],
			 stat_path(dirs[i], false) ? "" : names(dirs[i]));
	return all;
}

static void compare_leaders(void **state, unsigned seed)
{
	char *left[2];

	print_message("# seed %u\n", seed);
	for (unsigned k = 0; k < 2; k++) {
		setup_flat(state);
		left[k] = recover_random_saves(seed, k);
		teardown_workers(state);
	}
	assert_string_equal(left[0], left[1]);
	free(left[0]);
	free(left[1]);
}

static void any_leader_recovers_alike(void **state)
{
	const char *many = getenv("SEEDS");

	/* These seeds have found a fault that few others reach. */
	compare_leaders(state, 172);
	compare_leaders(state, 422);
	for (unsigned i = 0; i < (many ? strtoul(many, NULL, 10) : 8); i++)
		compare_leaders(state, i);
}

TEST_MAIN(FLAT(a_rotation_is_undone), DIRS(a_rotation_is_undone),
	  FLAT(changes_held_above_the_path_are_included),
	  FLAT(the_lost_file_may_have_been_removed),
	  FLAT(a_loss_below_any_name_holds_removals),
	  FLAT(a_replaced_directory_returns),
	  DIRS(a_replaced_directory_returns),
	  FLAT(a_marker_that_moves_back_is_set_aside),
	  cmocka_unit_test(a_rewritten_file_is_set_aside_once),
	  FLAT(incomplete_directories_are_set_aside),
	  cmocka_unit_test(a_marker_goes_aside_with_its_data),
	  FLAT(a_file_that_was_moved_in_later_stays),
	  FLAT(a_directory_that_a_move_has_filled_stays),
	  FLAT(a_held_move_keeps_no_incomplete_directory),
	  cmocka_unit_test(a_rewritten_file_that_moves_back_goes_aside),
	  FLAT(an_incomplete_directory_that_moves_back_goes_aside),
	  FLAT(a_late_link_keeps_no_incomplete_directory),
	  FLAT(a_slow_upload_does_not_hide_held_changes),
	  FLAT(all_names_of_a_lost_file_are_dropped),
	  FLAT(a_link_does_not_store_a_held_file), FLAT(a_refused_file_is_kept),
	  cmocka_unit_test(a_late_link_does_not_store_a_held_file),
	  FLAT(work_after_the_loss_stays),
	  FLAT(many_changes_survive_a_crash_midway),
	  FLAT(a_mount_recovers_by_itself), FLAT(the_option_may_give_a_delay),
	  FLAT(a_restart_of_the_cluster_is_no_loss),
	  cmocka_unit_test(a_new_leader_recovers_alike),
	  FLAT(a_loss_is_reported_for_an_hour),
	  cmocka_unit_test(writing_the_name_ends_the_report),
	  FLAT(many_losses_are_summarized_and_acknowledged),
	  cmocka_unit_test(any_held_changes_are_undone),
	  cmocka_unit_test(any_leader_recovers_alike))
