/* Tests that directories are listed ahead of a program that walks a tree. */

#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>

#include "master/metadata/key_refresh.h"
#include "master/state/state.h"
#include "master/state/term.h"

/* Creates `n` directories in the root, each containing the path `below`. */
static void put_dirs(int n, const char *below)
{
	char path[64];

	while (n-- > 0) {
		snprintf(path, sizeof(path), "%03d/%s", n, below);
		fake_ufs_put(f.bucket, path, 1);
	}
}

/* Returns the number of listings so far. */
static uint64_t mount_and_list(void)
{
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(list("/data"), 0);
	return n_lists();
}

static const char *path_of(int dir, const char *below)
{
	static char path[64];

	snprintf(path, sizeof(path), "/data/%03d%s", dir, below);
	return path;
}

static void walk(int from, int to, const char *below)
{
	for (; from < to; from++) {
		assert_int_equal(list(path_of(from, "")), 0);
		if (below)
			assert_int_equal(list(path_of(from, below)), 0);
		assert_true(f.n > 0);
	}
}

static void a_walk_finds_directories_listed(void **)
{
	uint64_t lists;

	put_dirs(50, "sub/deeper/x");
	lists = mount_and_list();
	walk(0, 13, "/sub");
	sim_run(f.loop, 1000);
	/* Nothing was listed twice, or deeper than the walk goes. */
	assert_int_equal(n_lists(), lists + 100);
	walk(13, 50, "/sub");
	assert_int_equal(n_lists(), lists + 100);
}

static void a_walk_that_stops_wastes_little(void **)
{
	uint64_t lists;

	put_dirs(300, "x");
	lists = mount_and_list();
	walk(0, 4, NULL);
	sim_run(f.loop, 1000);
	assert_int_equal(n_lists(), lists + 3 + 16);
}

static void lookups_list_nothing_while_names_are_forgotten(void **)
{
	uint64_t lists;

	put_dirs(300, "x");
	lists = mount_and_list();
	memory_limit_update(&f.master.master->term->loader.memory, true);
	for (int i = 0; i < 10; i++)
		assert_int_equal(stat_path(path_of(i, "/x"), false), 0);
	sim_run(f.loop, 31000);
	assert_int_equal(n_lists(), lists);
	for (int i = 10; i < 20; i++)
		assert_int_equal(stat_path(path_of(i, "/x"), false), 0);
	assert_true(n_lists() > lists);
}

static void walks_list_nothing_ahead_while_names_are_forgotten(void **)
{
	uint64_t lists;

	put_dirs(300, "x");
	lists = mount_and_list();
	memory_limit_update(&f.master.master->term->loader.memory, true);
	walk(0, 10, NULL);
	sim_run(f.loop, 31000);
	assert_int_equal(n_lists(), lists + 10);
	walk(10, 20, NULL);
	assert_true(n_lists() > lists + 20);
}

static void slow_browsing_triggers_no_prefetch(void **)
{
	uint64_t lists;
	int i;

	put_dirs(30, "x");
	lists = mount_and_list();
	for (i = 0; i < 10; i++) {
		walk(i, i + 1, NULL);
		sim_run(f.loop, 1000);
	}
	assert_int_equal(n_lists(), lists + 10);
}

static void a_large_directory_is_not_prefetched_in_full(void **)
{
	const struct fake_ufs_faults small = { .page = 2 };
	uint64_t lists;

	put_dirs(4, "x");
	put_many(100);
	lists = mount_and_list();
	fake_ufs_set(f.bucket, &small);
	walk(0, 4, NULL);
	sim_run(f.loop, 1000);
	assert_int_equal(n_lists(), lists + 4 + 2);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(f.n, 100);
}

static void a_failed_prefetch_is_invisible_to_clients(void **)
{
	put_dirs(10, "x");
	mount_and_list();
	fake_ufs_fail(f.bucket, 4, 6, -EIO);
	walk(0, 4, NULL);
	sim_run(f.loop, 100);
	assert_int_equal(fake_ufs_numbers(f.bucket)->failed, 6);
	walk(4, 10, NULL);
}

static void lookups_in_many_siblings_prefetch_all_of_them(void **)
{
	uint64_t lists;
	int i;

	put_dirs(16, "x");
	lists = mount_and_list();
	for (i = 0; i < 8; i++) {
		assert_in_range(n_lists() - lists, 0, i < 4 ? 0 : 4 * i);
		assert_int_equal(stat_path(path_of(i, "/x"), false), 0);
	}
	sim_run(f.loop, 1000);
	assert_int_equal(n_lists(), lists + 16);
}

static void mounting_caches_one_page_of_the_root(void **)
{
	const struct list_request known = { .path = bytes("/data"),
					    .known = true };

	fake_ufs_set_distant(f.bucket);
	put_dirs(2500, "x");
	assert_int_equal(mount("/data"), 0);
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &known,
		 on_list);
	assert_int_equal(await(), 0);
	assert_int_equal(f.n, 1000);
	assert_false(f.more);
	assert_int_equal(n_lists(), 1);
}

static void changes_after_mounting_are_seen(void **)
{
	fake_ufs_set_distant(f.bucket);
	put_dirs(2, "x");
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(stat_path("/data/000", false), 0);
	assert_int_equal(n_stats(), 0);
	put_dirs(5, "x");
	fake_ufs_remove(f.bucket, "001/x");
	assert_int_equal(stat_path("/data/002", false), 0);
	assert_int_equal(list("/data"), 0);
	assert_int_equal(f.n, 4);
	assert_int_equal(stat_path("/data/001", false), -ENOENT);
}

/* ---- recursive listings ---- */

enum { TRIP_MS = 100 };

/* Five levels of directories with `width` entries each. */
static const char *deep_path(unsigned i, unsigned width)
{
	static char path[64];

	snprintf(path, sizeof(path), "/data/t/%u/%u/%u/%u/%u",
		 i / width / width / width / width,
		 i / width / width / width % width, i / width / width % width,
		 i / width % width, i % width);
	return path;
}

static void mount_deep_tree(unsigned width)
{
	const struct fake_ufs_faults slow = { .min_ms = TRIP_MS,
					      .max_ms = TRIP_MS };

	fake_ufs_set_recursive(f.bucket);
	for (unsigned i = 0; i < width * width * width * width * width; i++)
		fake_ufs_put(f.bucket, deep_path(i, width) + sizeof("/data"),
			     1);
	assert_int_equal(mount("/data"), 0);
	fake_ufs_set(f.bucket, &slow);
}

static void a_component_takes_one_round_trip(void **)
{
	uint64_t began_ms;

	mount_deep_tree(8);
	/* The first answer shows that the storage can list recursively. */
	assert_int_equal(stat_path("/data/none", false), -ENOENT);
	began_ms = loop_now_ms(f.loop);
	assert_int_equal(stat_path(deep_path(12347, 8), false), 0);
	/* The sample of the last directory has all its files. */
	assert_int_equal((loop_now_ms(f.loop) - began_ms) / TRIP_MS, 4);
	sim_run(f.loop, 10000);
	assert_int_equal(n_lists(), 1 + 4);
}

static void paths_list_no_other_directory(void **)
{
	put_dirs(300, "x");
	assert_int_equal(mount("/data"), 0);
	for (int i = 0; i < 200; i++)
		assert_int_equal(stat_path(path_of(i, "/x"), false), 0);
	sim_run(f.loop, 10000);
	assert_in_range(n_lists(), 1, 2); /* of the root */
}

static void walk_deep(const char *dir, unsigned width, unsigned levels)
{
	char path[64];

	assert_int_equal(list(dir), 0);
	assert_int_equal(f.n, width);
	for (unsigned i = 0; levels && i < width; i++) {
		snprintf(path, sizeof(path), "%s/%u", dir, i);
		walk_deep(path, width, levels - 1);
	}
}

static void a_walk_of_small_directories_takes_few_requests(void **)
{
	mount_deep_tree(5);
	walk_deep("/data/t", 5, 4);
	assert_in_range(n_lists(), 4, 16);
}

static void a_short_walk_lists_little_of_a_large_tree(void **)
{
	char path[64];

	fake_ufs_set_recursive(f.bucket);
	for (unsigned i = 0; i < 50000; i++) {
		snprintf(path, sizeof(path), "%03u/%02u", i / 100, i % 100);
		fake_ufs_put(f.bucket, path, 1);
	}
	mount_and_list();
	walk(0, 10, NULL);
	sim_run(f.loop, 10000);
	assert_in_range(n_lists(), 5, 25);
}

static void on_found(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, 0);
}

/* The group has read its keys before the name was created. */
static void a_stalled_group_does_not_hide_a_new_name(void **)
{
	const struct fake_ufs_faults late = { .list_back_ms = 8000 };
	struct rpc_pending first = { 0 };

	fake_ufs_set_recursive(f.bucket);
	put_dirs(4, "x");
	mount_and_list();
	walk(0, 3, NULL);
	fake_ufs_set(f.bucket, &late);
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &first,
		 &(struct stat_request){ .path = bytes("/data/003/x") },
		 on_found);
	sim_run(f.loop, 100);
	fake_ufs_put(f.bucket, "003/new", 1);
	sim_run(f.loop, 6000);
	assert_int_equal(stat_path("/data/003/new", false), 0);
	sim_run(f.loop, 20000);
	assert_int_equal(stat_path("/data/003/new", false), 0);
}

/* Opens both files in two of 20 directories.  The group that this starts is
 * answered after `group_ms`. */
static void start_streak(unsigned group_ms)
{
	fake_ufs_set_recursive(f.bucket);
	put_dirs(20, "x");
	put_dirs(20, "y");
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(stat_path(path_of(0, "/x"), false), 0);
	assert_int_equal(stat_path(path_of(0, "/y"), false), 0);
	assert_int_equal(stat_path(path_of(1, "/x"), false), 0);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = 300 });
	assert_int_equal(stat_path(path_of(1, "/y"), false), 0);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = group_ms });
	sim_run(f.loop, 400);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
}

static void a_streak_hides_a_new_name_only_for_the_ttl(void **)
{
	uint64_t requests;

	start_streak(0);
	requests = n_lists() + n_stats();
	fake_ufs_put(f.bucket, "019/new", 1);
	assert_int_equal(stat_path(path_of(19, "/x"), false), 0);
	assert_int_equal(n_lists() + n_stats(), requests);
	sim_run(f.loop, 5000);
	assert_int_equal(stat_path(path_of(19, "/new"), false), 0);
}

/* The program has never touched those directories. */
static void an_old_guess_is_listed_again_at_its_first_use(void **)
{
	uint64_t requests;

	start_streak(0);
	fake_ufs_remove(f.bucket, "018/x");
	fake_ufs_remove(f.bucket, "018/y");
	fake_ufs_put(f.bucket, "018/z", 1);
	fake_ufs_put(f.bucket, "019/new", 1);
	assert_int_equal(stat_path(path_of(17, "/x"), false), 0);
	sim_run(f.loop, 6000);
	requests = n_lists() + n_stats();
	assert_int_equal(stat_path(path_of(18, "/x"), false), -ENOENT);
	assert_int_equal(list(path_of(19, "")), 0);
	assert_int_equal(f.n, 3);
	sim_run(f.loop, 6000);
	assert_int_equal(stat_path(path_of(17, "/y"), false), 0);
	assert_int_equal(stat_path(path_of(18, "/z"), false), 0);
	assert_int_equal(list(path_of(19, "")), 0);
	assert_int_equal(n_lists() + n_stats(), requests + 2);
}

static void an_outage_confirms_no_guess(void **)
{
	start_streak(0);
	fake_ufs_remove(f.bucket, "018/x");
	sim_run(f.loop, 6000);
	fake_ufs_fail(f.bucket, 0, 1, -ETIMEDOUT);
	assert_int_equal(stat_path(path_of(18, "/x"), false), 0);
	sim_run(f.loop, 6000);
	stat_path(path_of(18, "/x"), false); /* It starts a probe. */
	sim_run(f.loop, 100);
	assert_int_equal(stat_path(path_of(18, "/x"), false), -ENOENT);
}

/* The first directories have said nothing about the size of the others. */
static void a_misleading_streak_wastes_little(void **)
{
	uint64_t lists;
	char path[64];

	for (unsigned i = 0; i < 18 * 2000; i++) {
		snprintf(path, sizeof(path), "%03u/%04u", 2 + i / 2000,
			 i % 2000);
		fake_ufs_put(f.bucket, path, 1);
	}
	start_streak(1000);
	lists = n_lists();
	for (int i = 2; i < 20; i++)
		assert_int_equal(stat_path(path_of(i, "/x"), false), 0);
	sim_run(f.loop, 10000);
	/* Each lookup has a sample. */
	assert_in_range(n_lists() - lists, 18, 18 + 3);
}

static void a_lookup_leaves_a_stalled_group(void **)
{
	uint64_t began_ms;

	start_streak(20000);
	began_ms = loop_now_ms(f.loop);
	assert_int_equal(stat_path(path_of(9, "/x"), false), 0);
	assert_in_range(loop_now_ms(f.loop) - began_ms, 1000, 2500);
	sim_run(f.loop, 20000);
}

/* A lookup takes 1.5 s, so a group of 4 s has not stalled. */
static void a_lookup_waits_for_a_slow_storage(void **)
{
	uint64_t requests;

	start_streak(4000);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .stat_back_ms = 1500 });
	assert_int_equal(stat_path(path_of(0, "/x"), true), 0);
	requests = n_lists() + n_stats();
	assert_int_equal(stat_path(path_of(9, "/x"), false), 0);
	assert_int_equal(n_lists() + n_stats(), requests);
}

/* Two trees, each with `n` small directories. */
static void mount_trees(unsigned n)
{
	char path[64];

	for (unsigned i = 0; i < 2 * n; i++) {
		snprintf(path, sizeof(path), "%03u/t/c/%04u/x", i / n, i % n);
		fake_ufs_put(f.bucket, path, 1);
	}
	fake_ufs_set_recursive(f.bucket);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(stat_path("/data/none", false), -ENOENT);
}

/* Misses two names, and returns while the page of the tree is on its way. */
static void start_tree(int dir)
{
	assert_int_equal(stat_path(path_of(dir, "/t/no.a"), false), -ENOENT);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = 500 });
	assert_int_equal(stat_path(path_of(dir, "/t/no.b"), false), -ENOENT);
	sim_run(f.loop, 50);
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ 0 });
}

static void misses_have_a_small_tree_listed(void **)
{
	uint64_t requests;

	mount_trees(100);
	start_tree(0);
	sim_run(f.loop, 1000);
	requests = n_lists() + n_stats();
	assert_int_equal(stat_path("/data/000/t/c/0077/x", false), 0);
	assert_int_equal(stat_path("/data/000/t/c/0078/y", false), -ENOENT);
	assert_int_equal(n_lists() + n_stats(), requests);
}

static void many_uses_confirm_a_guessed_tree(void **)
{
	uint64_t requests;
	char path[64];

	mount_trees(100);
	start_tree(0);
	sim_run(f.loop, 10000);
	requests = n_lists() + n_stats();
	for (unsigned i = 0; i < 100; i++) {
		snprintf(path, sizeof(path), "/data/000/t/c/%04u/x", i);
		assert_int_equal(stat_path(path, false), 0);
	}
	assert_int_equal(n_lists() + n_stats(), requests + 32);
}

static void the_page_of_a_tree_neither_delays_nor_hides(void **)
{
	uint64_t began_ms;

	mount_trees(100);
	start_tree(0);
	fake_ufs_put(f.bucket, "000/t/c/new/x", 1);
	began_ms = loop_now_ms(f.loop);
	assert_int_equal(stat_path("/data/000/t/c/new/x", false), 0);
	assert_in_range(loop_now_ms(f.loop) - began_ms, 0, 100);
	sim_run(f.loop, 1000);
	assert_int_equal(stat_path("/data/000/t/c/new/x", false), 0);
}

static void a_large_tree_wastes_one_page(void **)
{
	uint64_t lists[2];

	mount_trees(3000);
	for (int i = 0; i < 2; i++) {
		const uint64_t before = n_lists();

		start_tree(i);
		sim_run(f.loop, 1000);
		lists[i] = n_lists() - before;
	}
	/* The second is not tried, because the first has not paid. */
	assert_int_equal(lists[0], lists[1] + 1);
}

/* The root has more pages than the lookups earn. */
static void use_wide_directory(void)
{
	const struct fake_ufs_faults slow = { .min_ms = TRIP_MS,
					      .max_ms = TRIP_MS,
					      .page = 4 };

	fake_ufs_set_recursive(f.bucket);
	assert_int_equal(mount("/data"), 0);
	put_dirs(900, "sub/x");
	fake_ufs_set(f.bucket, &slow);
	for (int i = 800; i < 804; i++)
		assert_int_equal(stat_path(path_of(i, "/sub/x"), false), 0);
}

static void one_request_finds_a_tree_in_a_wide_directory(void **)
{
	uint64_t began_ms;

	use_wide_directory();
	began_ms = loop_now_ms(f.loop);
	for (int i = 500; i < 540; i++)
		assert_int_equal(stat_path(path_of(i, "/sub/x"), false), 0);
	assert_in_range((loop_now_ms(f.loop) - began_ms) / TRIP_MS, 40, 50);
}

/* Uses three trees, and checks that no sample alone decides about `path`. */
static int stat_after_trees(int first, const char *path)
{
	uint64_t stats;
	int rv;

	for (int i = first; i < first + 3; i++)
		assert_int_equal(stat_path(path_of(i, "/sub/x"), false), 0);
	stats = n_stats();
	rv = stat_path(path, false);
	assert_true(n_stats() > stats);
	return rv;
}

static void an_expected_tree_may_be_something_else(void **)
{
	use_wide_directory();
	fake_ufs_put(f.bucket, "600", 1); /* also a directory */
	assert_int_equal(stat_after_trees(700, "/data/600"), 0);
	fake_ufs_put(f.bucket, "longer/x", 1);
	assert_int_equal(stat_after_trees(710, "/data/long"), -ENOENT);
	put_many(10); /* more than a page */
	assert_int_equal(stat_after_trees(720, "/data/a"), 0);
	assert_int_equal(list("/data/a"), 0);
	assert_int_equal(f.n, 10);
}

static void on_refreshed(struct key_refresh *, int code)
{
	assert_int_equal(code, 0);
}

/* Changes the key after the storage has answered the lookup of `path`. */
static void notify_during_lookup(const char *path, const char *object,
				 bool removed)
{
	const struct fake_ufs_faults late = { .list_back_ms = 500,
					      .stat_back_ms = 500 };
	struct rpc_pending lookup = { 0 };
	struct key_refresh event;

	sim_run(f.loop, 5000);
	fake_ufs_set(f.bucket, &late);
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &lookup,
		 &(struct stat_request){ .path = bytes(path) }, on_found);
	sim_run(f.loop, 100);
	if (removed)
		fake_ufs_remove(f.bucket, object);
	else
		fake_ufs_put(f.bucket, object, 1);
	key_refresh_start(&event, &f.master.master->term->loader, str("bucket"),
			  bytes(object), removed, on_refreshed);
	sim_run(f.loop, 3000);
}

static void an_event_during_a_lookup_is_applied(void **)
{
	put_dirs(1, "x");
	put_dirs(1, "y");
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(stat_path("/data/000", false), 0);
	notify_during_lookup("/data/000/x", "000/x", true);
	assert_int_equal(stat_path("/data/000/x", false), -ENOENT);
}

static void an_event_below_an_expected_tree_is_applied(void **)
{
	use_wide_directory();
	notify_during_lookup("/data/500", "500/sub/new", false);
	assert_int_equal(list("/data/500/sub"), 0);
	assert_int_equal(f.n, 2);
}

/* A page of the parent answers the lookup, whose sample lacks the new file. */
static void a_write_during_a_lookup_discards_its_sample(void **)
{
	struct rpc_pending lookup = { 0 };

	use_wide_directory();
	sim_run(f.loop, 70000);
	assert_int_equal(stat_path("/data", false), 0);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .stat_back_ms = 500 });
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &lookup,
		 &(struct stat_request){ .path = bytes("/data/500") },
		 on_found);
	sim_run(f.loop, 100);
	fake_ufs_put(f.bucket, "500/new", 1);
	loader_discard(&f.master.master->term->loader, f.id, bytes("500"));
	assert_int_equal(list("/data"), 0);
	sim_run(f.loop, 1000);
	assert_int_equal(list("/data/500"), 0);
	assert_int_equal(f.n, 2);
}

TEST_MAIN(TEST_WITH(a_write_during_a_lookup_discards_its_sample),
	  TEST_WITH(a_stalled_group_does_not_hide_a_new_name),
	  TEST_WITH(a_streak_hides_a_new_name_only_for_the_ttl),
	  TEST_WITH(a_misleading_streak_wastes_little),
	  TEST_WITH(a_lookup_leaves_a_stalled_group),
	  TEST_WITH(a_lookup_waits_for_a_slow_storage),
	  TEST_WITH(an_old_guess_is_listed_again_at_its_first_use),
	  TEST_WITH(many_uses_confirm_a_guessed_tree),
	  TEST_WITH(an_outage_confirms_no_guess),
	  TEST_WITH(misses_have_a_small_tree_listed),
	  TEST_WITH(the_page_of_a_tree_neither_delays_nor_hides),
	  TEST_WITH(a_large_tree_wastes_one_page),
	  TEST_WITH(one_request_finds_a_tree_in_a_wide_directory),
	  TEST_WITH(an_expected_tree_may_be_something_else),
	  TEST_WITH(an_event_during_a_lookup_is_applied),
	  TEST_WITH(an_event_below_an_expected_tree_is_applied),

	  TEST_WITH(a_component_takes_one_round_trip),
	  TEST_WITH(paths_list_no_other_directory),
	  TEST_WITH(a_walk_of_small_directories_takes_few_requests),
	  TEST_WITH(a_short_walk_lists_little_of_a_large_tree),
	  TEST_WITH(a_walk_finds_directories_listed),
	  TEST_WITH(a_walk_that_stops_wastes_little),
	  TEST_WITH(lookups_list_nothing_while_names_are_forgotten),
	  TEST_WITH(walks_list_nothing_ahead_while_names_are_forgotten),
	  TEST_WITH(slow_browsing_triggers_no_prefetch),
	  TEST_WITH(a_large_directory_is_not_prefetched_in_full),
	  TEST_WITH(a_failed_prefetch_is_invisible_to_clients),
	  TEST_WITH(lookups_in_many_siblings_prefetch_all_of_them),
	  TEST_WITH(mounting_caches_one_page_of_the_root),
	  TEST_WITH(changes_after_mounting_are_seen))
