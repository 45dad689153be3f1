/*
 * Tests what a job's master lists in the background.  The test plays the
 * clients, and has a lease on each directory in `used`.
 */

#include "master_fixture.h"

#include <stdio.h>
#include <string.h>

#include "master/metadata/resolve.h"
#include "master/state/state.h"

enum { INTERVAL_MS = 3000, STEP_MS = 100, ROUNDS = 10 };

static uint64_t used[512];
static size_t n_used;

static struct term *term(void)
{
	return f.master.master->term;
}

static bool is_leased(void *, uint64_t dir)
{
	for (size_t i = 0; i < n_used; i++)
		if (used[i] == dir)
			return true;
	return false;
}

static unsigned recall(void *, uint64_t)
{
	return 0;
}

static void use(const char *path)
{
	assert_int_equal(list(path), 0);
	assert_int_equal(stat_path(path, false), 0);
	used[n_used++] = f.id;
}

static void mount_as_job(bool recursive)
{
	const struct lease_holders holders = { .exist = is_leased,
					       .recall = recall };
	const struct mount_option o = { .key = str("acached.sync.interval"),
					.value = str("3s") };
	struct term *t = term();

	n_used = 0;
	syncer_init(&t->syncer, &t->loader, &holders, true);
	t->loader.o.mounts->env.is_job = true;
	if (recursive)
		fake_ufs_set_recursive(f.bucket);
	assert_int_equal(mount_with("/data", URI, &o, 1), 0);
	use("/data");
}

/* Makes and uses `n` directories, each with `below` others in it. */
static void use_tree(int n, int below)
{
	char path[64];

	for (int i = 0; i < n; i++) {
		for (int j = 0; j <= below; j++) {
			snprintf(path, sizeof(path), j ? "%02d/%d/f" : "%02d/f",
				 i, j);
			fake_ufs_put(f.bucket, path, 1);
		}
	}
	mount_as_job(true);
	for (int i = 0; i < n; i++) {
		for (int j = 0; j <= below; j++) {
			snprintf(path, sizeof(path),
				 j ? "/data/%02d/%d" : "/data/%02d", i, j);
			use(path);
		}
	}
}

/* Returns the number of listings. */
static uint64_t work(int intervals)
{
	const uint64_t before = n_lists();

	for (int ms = 0; ms < intervals * INTERVAL_MS; ms += STEP_MS) {
		for (size_t i = 0; i < n_used; i++)
			syncer_note_lease(&term()->syncer, used[i], true);
		sim_run(f.loop, STEP_MS);
	}
	return n_lists() - before;
}

/* A round lists the root and one group, a little more than once an interval. */
static void assert_shared_listings(void)
{
	work(2);
	assert_in_range(work(ROUNDS), ROUNDS, 3 * ROUNDS);
}

static void idle_leases_cost_nothing(void **)
{
	uint64_t lists;

	use_tree(3, 0);
	work(2);
	sim_run(f.loop, INTERVAL_MS);
	lists = n_lists();
	sim_run(f.loop, 600000);
	assert_int_equal(n_lists(), lists);
	assert_true(syncer_is_late(&term()->syncer));
}

static void only_used_directories_are_refreshed(void **)
{
	uint64_t stats;

	use_tree(4, 0);
	n_used = 3; /* the root, 00 and 01 */
	work(3);
	fake_ufs_put(f.bucket, "00/f", 2);
	fake_ufs_put(f.bucket, "03/f", 3);
	work(1);
	stats = n_stats();
	assert_int_equal(stat_path("/data/00/f", false), 0);
	assert_int_equal(f.length, 2);
	assert_int_equal(n_stats(), stats);
	assert_int_equal(stat_path("/data/03/f", false), 0);
	assert_int_equal(f.length, 3);
	assert_int_equal(n_stats(), stats + 1);
}

static void few_siblings_share_listings(void **)
{
	use_tree(8, 0);
	assert_shared_listings();
}

static void a_nested_tree_shares_listings(void **)
{
	use_tree(8, 8);
	assert_shared_listings();
}

static void lookups_do_not_split_groups(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 100, .max_ms = 400 };
	char path[32];

	use_tree(50, 0);
	fake_ufs_set(f.bucket, &slow);
	for (int i = 0; i < 200; i++) {
		for (size_t j = 0; j < n_used; j++)
			syncer_note_lease(&term()->syncer, used[j], true);
		snprintf(path, sizeof(path), "/data/%02d/f", i * 7 % 50);
		assert_int_equal(stat_path(path, true), 0);
	}
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
	assert_shared_listings();
}

static uint64_t known_length(const char *path)
{
	struct inode_view v;

	assert_int_equal(resolve_known(&term()->loader, path, strlen(path), &v),
			 0);
	return v.length;
}

/* After a pause, a job examines a file in each of `n` directories. */
static void resume_with(int n)
{
	char path[32];

	n_used = 0;
	sim_run(f.loop, 60000);
	for (int i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "/data/%02d", i * 7 % 300);
		assert_int_equal(stat_path(path, false), 0);
		used[n_used++] = f.id;
		strcat(path, "/f");
		assert_int_equal(stat_path(path, false), 0);
		syncer_note_lease(&term()->syncer, used[i], true);
		sim_run(f.loop, 5);
	}
}

static void an_epoch_after_a_pause_shares_listings(void **)
{
	uint64_t stats;

	use_tree(300, 0);
	work(1);
	for (int epoch = 0; epoch < 3; epoch++) {
		stats = n_stats();
		resume_with(300);
		assert_in_range(n_stats() - stats, 1, 30);
	}
}

/* It waits for the storage, so few of its directories are in use at once. */
static void a_slowed_job_gets_a_sweep(void **)
{
	char path[32];

	use_tree(300, 0);
	n_used = 0;
	sim_run(f.loop, 60000);
	fake_ufs_put(f.bucket, "299/f", 2);
	for (int i = 0; i < 60; i++) {
		snprintf(path, sizeof(path), "/data/%02d", i);
		assert_int_equal(stat_path(path, false), 0);
		used[i % 5] = f.id;
		n_used = 5;
		syncer_note_lease(&term()->syncer, f.id, true);
		sim_run(f.loop, 300);
	}
	assert_int_equal(known_length("/data/299/f"), 2);
}

static void a_walk_of_a_nested_tree_gets_a_sweep(void **)
{
	char path[32];
	uint64_t lists;

	use_tree(12, 12);
	n_used = 0;
	sim_run(f.loop, 60000);
	lists = n_lists();
	assert_int_equal(list("/data"), 0);
	for (int i = 0; i < 12; i++) {
		for (int j = 0; j <= 12; j++) {
			snprintf(path, sizeof(path),
				 j ? "/data/%02d/%d" : "/data/%02d", i, j);
			assert_int_equal(list(path), 0);
			sim_run(f.loop, 10);
		}
	}
	assert_in_range(n_lists() - lists, 1, 30);
}

static void a_few_uses_do_not_pay_for_a_large_tree(void **)
{
	char path[32];

	for (int i = 0; i < 20000; i++) {
		snprintf(path, sizeof(path), "large/%d", i);
		fake_ufs_put(f.bucket, path, 1);
	}
	use_tree(300, 0);
	assert_int_equal(list("/data/large"), 0);
	fake_ufs_put(f.bucket, "299/f", 2);
	resume_with(10);
	work(2);
	assert_int_equal(known_length("/data/299/f"), 1);
}

/* A file system, unlike an object store, lists each directory by itself. */
static void a_few_uses_do_not_pay_for_many_listings(void **)
{
	char path[32];
	uint64_t lists;

	for (int i = 0; i < 300; i++) {
		snprintf(path, sizeof(path), "%02d/f", i);
		fake_ufs_put(f.bucket, path, 1);
	}
	mount_as_job(false);
	for (int i = 0; i < 300; i++) {
		snprintf(path, sizeof(path), "/data/%02d", i);
		use(path);
	}
	lists = n_lists();
	resume_with(10);
	n_used = 0;
	sim_run(f.loop, 60000);
	assert_in_range(n_lists() - lists, 1, 30);
}

static void a_paid_sweep_is_not_repeated(void **)
{
	use_tree(300, 0);
	work(1);
	resume_with(10);
	work(3);
	fake_ufs_put(f.bucket, "299/f", 2);
	work(3);
	assert_int_equal(known_length("/data/299/f"), 1);
}

static void a_past_outage_does_not_outlast_a_pause(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 50, .max_ms = 50 };
	const struct fake_ufs_faults failing = { .fail_per_million = 1000000 };

	use_tree(1, 0);
	sim_run(f.loop, 60000);
	fake_ufs_set(f.bucket, &failing);
	assert_int_equal(stat_path("/data/00/f", false), 0);
	sim_run(f.loop, 60000);
	fake_ufs_set(f.bucket, &slow);
	fake_ufs_put(f.bucket, "00/f", 2);
	assert_int_equal(stat_path("/data/00/f", false), 0);
	assert_int_equal(f.length, 2);
}

TEST_MAIN(TEST_WITH(idle_leases_cost_nothing),
	  TEST_WITH(only_used_directories_are_refreshed),
	  TEST_WITH(few_siblings_share_listings),
	  TEST_WITH(a_nested_tree_shares_listings),
	  TEST_WITH(lookups_do_not_split_groups),
	  TEST_WITH(an_epoch_after_a_pause_shares_listings),
	  TEST_WITH(a_slowed_job_gets_a_sweep),
	  TEST_WITH(a_walk_of_a_nested_tree_gets_a_sweep),
	  TEST_WITH(a_few_uses_do_not_pay_for_a_large_tree),
	  TEST_WITH(a_few_uses_do_not_pay_for_many_listings),
	  TEST_WITH(a_paid_sweep_is_not_repeated),
	  TEST_WITH(a_past_outage_does_not_outlast_a_pause))
