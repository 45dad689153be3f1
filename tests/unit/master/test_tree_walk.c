/* Tests the listings of tree walks, with a real master and real workers. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>

#include "master/metadata/key_refresh.h"
#include "master/metadata/tree_walk.h"
#include "master/state/state.h"
#include "master/state/term.h"

enum { LATENCY_MS = 10 };

static struct tree_walk walk;
static size_t files;  /* that the walk has found */
static unsigned most; /* listings that it had in flight */
static bool ended;

static struct term *term(void)
{
	return f.master.master->term;
}

static void set_page(unsigned entries)
{
	const struct fake_ufs_faults faults = { .min_ms = LATENCY_MS,
						.max_ms = LATENCY_MS,
						.page = entries };

	fake_ufs_set(f.bucket, &faults);
}

/* Puts `each` files into `dirs` directories, of which ten share a parent. */
static void put_tree(struct fake_ufs *bucket, unsigned dirs, unsigned each)
{
	char name[64];

	for (unsigned i = 0; i < dirs * each; i++) {
		snprintf(name, sizeof(name), "%03u/%u/f%u", i / each / 10,
			 i / each % 10, i % each);
		fake_ufs_put(bucket, name, 1);
	}
	set_page(0);
}

static void on_progress(struct tree_walk *)
{
}

static void walk_begin(void)
{
	walk = (struct tree_walk){ .loader = &term()->loader,
				   .refresh = true,
				   .recursive = true,
				   .go_on = on_progress };
	tree_walk_start(&walk, id_of(""));
	files = most = 0;
	ended = false;
}

static void walk_step(void)
{
	struct inode_view v;
	int rv;

	while ((rv = tree_walk_next(&walk, &v)) == 1)
		files += v.length;
	if (walk.listing > most)
		most = walk.listing;
	ended = rv == 0;
	if (!ended)
		assert_int_equal(rv, -EAGAIN);
	run(1);
}

/* Returns the number of files. */
static size_t walk_end(void)
{
	while (!ended)
		walk_step();
	tree_walk_close(&walk);
	return files;
}

static size_t walk_all(void)
{
	walk_begin();
	return walk_end();
}

static void mount_with_option(const char *name, const char *value)
{
	const struct mount_option o = { .key = str(name), .value = str(value) };

	assert_int_equal(mount_with("/m", URI, &o, 1), 0);
}

/* Returns the most listings that the sync has in flight within two rounds. */
static size_t most_listings_of_sync(void)
{
	size_t peak = 0;

	for (unsigned ms = 0; ms < 2 * 5000; ms += LATENCY_MS / 2) {
		run(LATENCY_MS / 2);
		if (term()->loader.listings.used > peak)
			peak = term()->loader.listings.used;
	}
	return peak;
}

static void the_sync_hurries_only_if_it_is_slow(void **)
{
	fake_ufs_set_distant(f.bucket);
	put_tree(f.bucket, 600, 1);
	assert_int_equal(walk_all(), 600);
	mount_with_option("acached.sync.interval", "1h");
	assert_in_range(most_listings_of_sync(), 4, 5);
	mount_with_option("acached.sync.interval", "2s");
	assert_in_range(most_listings_of_sync(), 48, 49);
}

static void listings_in_flight_are_limited(void **)
{
	put_tree(f.bucket, 200, 1);
	assert_int_equal(walk_all(), 200);
	assert_in_range(most, 16, 17);
	fake_ufs_set_distant(f.bucket);
	assert_int_equal(walk_all(), 200);
	assert_in_range(most, 48, 49);
	mount_with_option("acached.background-requests", "5");
	assert_int_equal(walk_all(), 200);
	assert_in_range(most, 5, 6);
}

/* ---- recursive listings ---- */

/* Puts `each` files into the directories with the numbers from `from` on. */
static void put_dirs(unsigned from, unsigned dirs, unsigned each)
{
	char name[64];

	for (unsigned i = 0; i < dirs * each; i++) {
		snprintf(name, sizeof(name), "d%04u/%05u", from + i / each,
			 i % each);
		fake_ufs_put(f.bucket, name, 1);
	}
	fake_ufs_set_recursive(f.bucket);
	set_page(0);
}

static uint64_t requests_of_walk(size_t expected_files)
{
	const uint64_t before = n_lists();

	assert_int_equal(walk_all(), expected_files);
	assert_int_equal(walk.found.pages, n_lists() - before);
	return walk.found.pages;
}

static void small_directories_share_requests(void **)
{
	put_dirs(0, 3000, 4);
	assert_in_range(requests_of_walk(12000), 15, 18);
	assert_int_equal(walk.found.new, 15000);
	fake_ufs_remove(f.bucket, "d1234/00001");
	assert_in_range(requests_of_walk(11999), 15, 18);
	assert_int_equal(walk.found.gone, 1);
}

static void large_directories_waste_few_requests(void **)
{
	put_dirs(0, 12, 1100);
	assert_in_range(requests_of_walk(13200), 25, 27);
	assert_int_equal(requests_of_walk(13200), 25);
}

static void a_huge_directory_does_not_end_grouping(void **)
{
	put_dirs(0, 345, 2);
	put_dirs(345, 1, 20000);
	put_dirs(346, 654, 2);
	assert_in_range(requests_of_walk(21998), 23, 70);
}

static void the_sync_lists_known_directories_in_groups(void **)
{
	uint64_t before;

	put_dirs(0, 300, 2);
	requests_of_walk(600);
	fake_ufs_put(f.bucket, "d0007/new/unlisted", 1);
	before = n_lists();
	mount_with_option("acached.sync.interval", "1h");
	run(1000);
	assert_in_range(n_lists() - before, 2, 3);
	assert_int_equal(term()->syncer.numbers.rounds, 1);
	assert_int_equal(term()->syncer.numbers.found.new, 1);
}

/* Starts a walk whose group has read its keys, and gets them much later. */
static void begin_late_group(void)
{
	const struct fake_ufs_faults late = { .list_back_ms = 5 * SOON_MS };

	fake_ufs_set_recursive(f.bucket);
	put_tree(f.bucket, 50, 2);
	walk_begin();
	walk_step();
	run(100);
	fake_ufs_set(f.bucket, &late);
	walk_step();
	run(10);
	assert_false(list_empty(&term()->loader.groups.running));
	set_page(0);
}

static size_t entries_of(const char *path)
{
	assert_int_equal(list(path), 0);
	return f.n;
}

static void on_refreshed(struct key_refresh *, int code)
{
	assert_int_equal(code, 0);
}

static void a_group_does_not_undo_newer_answers(void **)
{
	struct key_refresh event = { 0 };

	begin_late_group();
	fake_ufs_put(f.bucket, "000/1/looked-up", 1);
	assert_int_equal(stat_path("/m/000/1/looked-up", false), 0);
	fake_ufs_put(f.bucket, "001/listed", 1);
	assert_int_equal(list_after("/m/001", 0, 0, true), 0);
	fake_ufs_put(f.bucket, "002/1/notified", 1);
	key_refresh_start(&event, &term()->loader, str("bucket"),
			  bytes("002/1/notified"), false, on_refreshed);
	assert_int_equal(walk_end(), 103);
}

static void events_during_a_first_listing_are_applied(void **)
{
	const struct fake_ufs_faults late = { .list_back_ms = SOON_MS };
	struct key_refresh created, removed;

	fake_ufs_put(f.bucket, "d/kept", 1);
	fake_ufs_put(f.bucket, "d/removed", 1);
	assert_int_equal(stat_path("/m/d", true), 0);
	walk_begin();
	walk_step();
	run(100);
	fake_ufs_set(f.bucket, &late);
	walk_step();
	run(10);
	assert_int_equal(term()->loader.listings.used, 1);
	fake_ufs_put(f.bucket, "d/created", 1);
	fake_ufs_remove(f.bucket, "d/removed");
	key_refresh_start(&created, &term()->loader, str("bucket"),
			  bytes("d/created"), false, on_refreshed);
	key_refresh_start(&removed, &term()->loader, str("bucket"),
			  bytes("d/removed"), true, on_refreshed);
	assert_int_equal(walk_end(), 2);
	assert_int_equal(stat_path("/m/d/removed", false), -ENOENT);
}

/* The listing has the directory, whose only key was removed afterwards. */
static void a_group_does_not_resurrect_a_notified_key(void **)
{
	struct key_refresh event;

	fake_ufs_put(f.bucket, "002/only/key", 1);
	begin_late_group();
	fake_ufs_remove(f.bucket, "002/only/key");
	key_refresh_start(&event, &term()->loader, str("bucket"),
			  bytes("002/only/key"), true, on_refreshed);
	assert_int_equal(walk_end(), 100);
	assert_int_equal(stat_path("/m/002/only", false), -ENOENT);
}

static void a_group_does_not_undo_changes(void **)
{
	put_tree(f.bucket, 50, 2);
	assert_int_equal(walk_all(), 100);
	begin_late_group();
	write_file("000/1/new", 1, 1, BOTH);
	move("001/1/f0", "001/2/moved");
	move("002/1", "002/renamed");
	move("003", "009");
	run(3 * SOON_MS);
	assert_true(bucket_has("009/1/f0"));
	assert_false(list_empty(&term()->loader.groups.running));
	assert_int_equal(walk_end(), 101);
	run(SOON_MS);
	assert_int_equal(entries_of("/m/000/1"), 3);
	assert_int_equal(entries_of("/m/001/1"), 1);
	assert_int_equal(entries_of("/m/001/2"), 3);
	assert_int_equal(entries_of("/m/002"), 10);
	assert_int_equal(entries_of("/m/002/renamed"), 2);
	assert_int_equal(entries_of("/m/009/1"), 2);
}

static void the_leader_can_stop_during_a_group(void **)
{
	put_dirs(0, 300, 10);
	requests_of_walk(3000);
	mount_with_option("acached.sync.interval", "1s");
	while (list_empty(&term()->loader.groups.running))
		run(1);
	master_again();
}

TEST_MAIN(FLAT(small_directories_share_requests),
	  FLAT(large_directories_waste_few_requests),
	  FLAT(a_huge_directory_does_not_end_grouping),
	  FLAT(the_sync_lists_known_directories_in_groups),
	  FLAT(a_group_does_not_undo_newer_answers),
	  FLAT(events_during_a_first_listing_are_applied),
	  FLAT(a_group_does_not_resurrect_a_notified_key),
	  FLAT(a_group_does_not_undo_changes),
	  FLAT(the_leader_can_stop_during_a_group),
	  FLAT(the_sync_hurries_only_if_it_is_slow),
	  FLAT(listings_in_flight_are_limited))
