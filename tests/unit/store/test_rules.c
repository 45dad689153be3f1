/*
 * Tests that the store enforces path policies (pins, quotas and "never cache")
 * when other files compete for space, and across restarts and crashes.
 */

#include "tiers_fixture.h"

#include <errno.h>

#include "lib/sim.h"

#define SMALL (100 * KIB)

#define RULES_TEST(t) cmocka_unit_test_setup_teardown(t, start, stop)

static const struct store_rules no_rules, pinned = { .pinned = true },
					  never = { .never = true };

/* Starts with one directory of 8 MiB, which holds about 75 small files. */
static int start(void **state)
{
	tiers_setup(state);
	tf.capacity[TIER_MEMORY] = tf.capacity[TIER_SSD] = 0;
	tf.capacity[TIER_HDD] = 8 * MIB;
	tiers_start();
	return 0;
}

static int stop(void **state)
{
	return tiers_teardown(state);
}

static void restart(void)
{
	store_stop();
	tiers_start();
}

static void crash(void)
{
	tiers_crash();
	tiers_start();
	sim_run(f.loop, 0);
}

/* Caches the files [from, to) in order.  Returns how many were admitted. */
static unsigned fill_small(uint64_t from, uint64_t to,
			   const struct store_rules *rules)
{
	unsigned n = 0;

	f.rules = *rules;
	for (; from < to; from++) {
		store_touch(f.store, from);
		n += fill(from, SMALL) == (ssize_t)SMALL;
		sim_run(f.loop, 10);
	}
	f.rules = no_rules;
	tiers_are_within();
	return n;
}

static unsigned count_cached(uint64_t from, uint64_t to)
{
	unsigned n = 0;

	for (; from < to; from++)
		n += is_complete(from);
	return n;
}

static void set_rules(uint64_t from, uint64_t to,
		      const struct store_rules *rules)
{
	for (; from < to; from++)
		store_set_rules(f.store, from, rules);
	sim_run(f.loop, 0);
}

static void pinned_files_are_not_evicted(void **)
{
	assert_int_equal(fill_small(0, 40, &pinned), 40);
	assert_int_equal(fill_small(1000, 1200, &no_rules), 200);
	assert_int_equal(count_cached(0, 40), 40);
	assert_in_range(count_cached(1000, 1200), 30, 40);
	assert_in_range(totals().pinned, 40 * SMALL, 41 * SMALL);

	set_rules(0, 40, &no_rules);
	assert_int_equal(totals().pinned, 0);
	fill_small(2000, 2100, &no_rules);
	assert_int_equal(count_cached(0, 40), 0);
}

static void cached_files_can_be_pinned(void **)
{
	fill_small(0, 40, &no_rules);
	set_rules(0, 40, &pinned);
	fill_small(1000, 1200, &no_rules);
	assert_int_equal(count_cached(0, 40), 40);
}

static void pinned_files_are_admitted_to_a_full_cache(void **)
{
	store_stop();
	tf.evictor = "retain";
	tiers_start();
	assert_in_range(fill_small(1000, 1200, &no_rules), 60, 80);
	assert_int_equal(fill_small(0, 40, &pinned), 40);
	fill_small(1000, 1200, &no_rules);
	assert_int_equal(count_cached(0, 40), 40);
}

/* So pinned files are admitted only while they fit. */
static void pinned_files_do_not_evict_each_other(void **)
{
	const unsigned n = fill_small(0, 200, &pinned);

	assert_in_range(n, 60, 80);
	assert_int_equal(count_cached(0, n), n);
	assert_int_equal(totals().evictions, 0);
	assert_int_equal(fill(1000, SMALL), ERR_NOT_ADMITTED);
}

static void a_pin_overrides_evict_first(void **)
{
	uint64_t i;

	fill_small(0, 40, &pinned);
	for (i = 0; i < 40; i++)
		store_set_eviction(f.store, i, STORE_EVICTS_FIRST);
	fill_small(1000, 1100, &no_rules);
	assert_int_equal(count_cached(0, 40), 40);
	set_rules(0, 20, &no_rules);
	fill_small(1100, 1130, &no_rules);
	assert_int_equal(count_cached(0, 20), 0);
	assert_int_equal(count_cached(20, 40), 20);
	/* A reclaimable replica is evicted even though it is pinned. */
	for (i = 30; i < 40; i++)
		store_set_role(f.store, i, STORE_SPARE_REPLICA);
	fill_small(1200, 1260, &no_rules);
	assert_int_equal(count_cached(20, 30), 10);
	assert_int_equal(count_cached(30, 40), 0);
	/* An explicit drop also removes a pinned file. */
	assert_in_range(store_drop(f.store, 20), SMALL, SMALL + 8 * KIB);
	assert_int_equal(count_cached(20, 40), 9);
}

/* A replica of a pinned file is reclaimable if it belongs on another worker. */
static void a_reclaimable_replica_does_not_evict_itself(void **)
{
	f.rules = pinned;
	assert_int_equal(fill_range(0, 4 * MIB, 0, MIB), MIB);
	fill_small(1000, 1100, &pinned);
	store_set_role(f.store, 0, STORE_SPARE_REPLICA);
	f.rules = pinned;
	assert_int_equal(fill_range(0, 4 * MIB, MIB, MIB), ERR_NOT_ADMITTED);
	f.rules = no_rules;
	assert_int_equal(store_present(f.store, 0, 0, 4 * MIB), MIB);
	assert_int_equal(read_range(0, 4 * MIB, 0, MIB), MIB);
}

static void a_shrinking_directory_keeps_pinned_files(void **)
{
	fill_small(1000, 1030, &no_rules);
	fill_small(0, 30, &pinned);
	store_stop();
	tf.capacity[TIER_HDD] = 4 * MIB;
	tiers_start();
	assert_int_equal(count_cached(0, 30), 30);
	assert_in_range(count_cached(1000, 1030), 1, 10);
	store_stop();
	tf.capacity[TIER_HDD] = 2 * MIB;
	tiers_start();
	assert_int_equal(count_cached(0, 30), 30);
	assert_int_equal(count_cached(1000, 1030), 0);
	assert_int_equal(fill(2000, SMALL), ERR_NOT_ADMITTED);
	tf.capacity[TIER_HDD] = 8 * MIB;
	restart();
}

static void never_cache_files_are_refused_or_evicted_first(void **)
{
	assert_int_equal(fill_small(0, 10, &never), 0);
	assert_int_equal(totals().files, 0);

	fill_small(100, 160, &no_rules);
	set_rules(140, 160, &never);
	assert_int_equal(fill_range(150, SMALL, 0, SMALL), SMALL);
	fill_small(1000, 1030, &no_rules);
	assert_int_equal(count_cached(100, 140), 40);
	assert_in_range(count_cached(140, 160), 0, 10);
}

static void assert_rules(uint64_t file, const struct store_rules *want)
{
	struct store_file_state st;

	assert_int_equal(store_file_state(f.store, file, &st), 0);
	assert_int_equal(st.rules.pinned, want->pinned);
	assert_int_equal(st.rules.never, want->never);
	assert_int_equal(st.rules.tiers, want->tiers);
	assert_int_equal(st.rules.group, want->group);
	assert_int_equal(st.rules.quota, want->quota);
}

static void rules_outlive_stops_and_crashes(void **)
{
	const struct store_rules all = {
		.pinned = true,
		.tiers = 1 << TIER_HDD | 1 << TIER_SSD,
		.group = 77,
		.quota = UINT64_C(1) << 50,
	};
	unsigned i;

	fill_small(0, 5, &all);
	fill_small(5, 20, &no_rules);
	set_rules(5, 10, &all);
	set_rules(10, 15, &never);
	set_rules(4, 6, &no_rules);
	for (i = 0; i < 4; i++) {
		assert_rules(0, &all);
		assert_rules(3, &all);
		assert_rules(4, &no_rules);
		assert_rules(5, &no_rules);
		assert_rules(6, &all);
		assert_rules(9, &all);
		assert_rules(10, &never);
		assert_rules(15, &no_rules);
		if (i % 2)
			restart();
		else
			crash();
	}
	assert_int_equal(count_cached(0, 20), 20);
	fill_small(1000, 1100, &no_rules);
	assert_int_equal(count_cached(0, 4) + count_cached(6, 10), 8);
	assert_int_equal(count_cached(4, 6) + count_cached(10, 20), 0);
}

/* ---- quotas ---- */

enum { OURS = 1, THEIRS };

static const struct store_rules ours = { .group = OURS, .quota = 3 * MIB },
				theirs = { .group = THEIRS, .quota = 3 * MIB };

static void a_scan_stays_within_its_quota(void **)
{
	fill_small(0, 28, &ours);
	assert_int_equal(fill_small(1000, 1300, &theirs), 300);
	assert_int_equal(count_cached(0, 28), 28);
	assert_in_range(count_cached(1000, 1300), 26, 30);
	assert_int_equal(count_cached(1280, 1300),
			 20); /* LRU keeps the newest */
	/* Files outside the quotas still find free space. */
	assert_int_equal(fill_small(2000, 2010, &no_rules), 10);
	assert_int_equal(count_cached(0, 28), 28);
}

static void a_quota_is_shared_by_workers(void **)
{
	store_set_cluster_capacity(f.store, 24 * MIB);
	fill_small(0, 60, &ours);
	assert_in_range(count_cached(0, 60), 8, 10);
	store_set_cluster_capacity(f.store, 8 * MIB);
	fill_small(0, 60, &ours);
	assert_in_range(count_cached(0, 60), 26, 30);
}

static void a_reduced_quota_is_enforced_at_once(void **)
{
	const struct store_rules less = { .group = OURS, .quota = MIB };

	fill_small(0, 28, &ours);
	set_rules(0, 28, &less);
	assert_int_equal(count_cached(0, 18), 0);
	assert_in_range(count_cached(18, 28), 8, 10);
	crash();
	fill_small(100, 130, &less);
	assert_in_range(count_cached(0, 130), 8, 10);
}

static void a_file_larger_than_the_quota_evicts_nothing(void **)
{
	fill_small(0, 20, &ours);
	f.rules = ours;
	assert_int_equal(fill(100, 4 * MIB), ERR_NOT_ADMITTED);
	assert_int_equal(count_cached(0, 20), 20);
	f.rules = no_rules;
}

static void fill_tiny(uint64_t from, uint64_t to)
{
	for (; from < to; from++)
		assert_int_equal(fill(from, 1), 1);
}

/* Caches the first page of each file.  Partial files go to the slowest tier. */
static void begin_large(uint64_t from, uint64_t to)
{
	for (; from < to; from++)
		assert_int_equal(
			fill_range(from, 3 * STORE_PAGE, 0, STORE_PAGE),
			STORE_PAGE);
}

static void a_group_finds_its_files_among_many_in_other_directories(void **)
{
	uint64_t others;

	store_stop();
	tf.capacity[TIER_SSD] = 256 * MIB;
	tiers_start();
	fill_tiny(40000, 40256); /* creates all subdirectories */
	others = totals().used;
	f.rules = (struct store_rules){ .group = OURS, .quota = 512 * MIB };
	fill_tiny(10000, 13000);
	begin_large(0, 1);
	fill_tiny(20000, 23000);
	begin_large(1, 10);
	f.rules.quota = totals().used - others - 512 * KIB;
	assert_int_equal(fill_range(10, 3 * STORE_PAGE, 0, 2 * STORE_PAGE),
			 2 * STORE_PAGE);
	assert_int_equal(tier_of(0), TIER_AUTO);
	assert_int_equal(tier_of(1), TIER_AUTO);
	assert_int_equal(tier_of(9), TIER_HDD);
	f.rules = no_rules;
}

static void pinned_files_count_against_the_quota(void **)
{
	struct store_rules both = ours;

	both.pinned = true;
	fill_small(0, 28, &ours);
	fill_small(100, 120, &both);
	assert_int_equal(count_cached(100, 120), 20);
	assert_in_range(count_cached(0, 28), 6, 10);
	fill_small(200, 300, &ours);
	assert_int_equal(count_cached(100, 120), 20);
	assert_in_range(count_cached(0, 300), 26, 30);
}

/* ---- tiers ---- */

static void use_tiers(void)
{
	store_stop();
	tf.capacity[TIER_MEMORY] = 4 * MIB;
	tf.capacity[TIER_SSD] = 8 * MIB;
	tf.capacity[TIER_HDD] = 64 * MIB;
	tiers_start();
}

static unsigned in_tier(enum tier t, uint64_t from, uint64_t to)
{
	unsigned n = 0;

	for (; from < to; from++)
		n += tier_of(from) == t;
	return n;
}

static void files_move_to_their_pinned_tier(void **)
{
	const struct store_rules memory = { .pinned = true,
					    .tiers = 1 << TIER_MEMORY },
				 hdd = { .pinned = true,
					 .tiers = 1 << TIER_HDD };

	use_tiers();
	fill_small(1000, 1150, &no_rules);
	fill_small(0, 20, &memory);
	fill_small(100, 110, &hdd);
	sim_run(f.loop, 10000);
	assert_int_equal(in_tier(TIER_MEMORY, 0, 20), 20);
	assert_int_equal(in_tier(TIER_HDD, 100, 110), 10);
	tiers_are_within();

	/* Files that are pinned later move there, and displace other files. */
	set_rules(1130, 1140, &memory);
	set_rules(1000, 1005, &hdd);
	sim_run(f.loop, 10000);
	assert_int_equal(in_tier(TIER_MEMORY, 1130, 1140), 10);
	assert_int_equal(in_tier(TIER_HDD, 1000, 1005), 5);
	assert_int_equal(in_tier(TIER_MEMORY, 0, 20), 20);
	tiers_are_within();
}

static void a_partial_pin_yields_its_tier(void **)
{
	const struct store_rules part = { .partial = true },
				 memory = { .pinned = true,
					    .tiers = 1 << TIER_MEMORY };

	use_tiers();
	fill_small(1000, 1150, &part);
	fill_small(0, 30, &memory);
	sim_run(f.loop, 10000);
	assert_int_equal(in_tier(TIER_MEMORY, 0, 30), 30);
	assert_int_equal(count_cached(1000, 1150), 150);
	assert_true(in_tier(TIER_MEMORY, 1000, 1150) > 0);
	tiers_are_within();
}

/* This holds even if other files are read more often. */
static void files_pinned_to_a_tier_are_not_demoted(void **)
{
	const struct store_rules memory = { .pinned = true,
					    .tiers = 1 << TIER_MEMORY };
	uint64_t i;

	use_tiers();
	fill_small(0, 20, &memory);
	fill_small(1000, 1200, &no_rules);
	for (i = 1100; i < 1200; i++) {
		tiers_reuse(i, i + 1);
		sim_run(f.loop, 1000);
	}
	assert_true(totals().tiers[TIER_MEMORY].promoted > 0);
	assert_int_equal(in_tier(TIER_MEMORY, 0, 20), 20);
	tiers_are_within();
}

static void a_move_to_a_pinned_tier_resumes_after_a_crash(void **)
{
	const struct store_rules memory = { .pinned = true,
					    .tiers = 1 << TIER_MEMORY };
	uint64_t i;

	use_tiers();
	fill_small(1000, 1200, &no_rules);
	for (i = 1150; i < 1160; i++)
		assert_true(store_set_rules(f.store, i, &memory));
	sim_run(f.loop, 0);
	tiers_crash();
	tiers_start();
	sim_run(f.loop, 10000);
	assert_int_equal(in_tier(TIER_MEMORY, 1150, 1160), 10);
	assert_int_equal(copies_of(1150), 1);
}

static void a_large_file_moves_to_its_tier_once_complete(void **)
{
	uint64_t at;

	use_tiers();
	f.rules =
		(struct store_rules){ .pinned = true, .tiers = 1 << TIER_SSD };
	for (at = 0; at < 6 * MIB; at += 2 * MIB)
		assert_int_equal(fill_range(1, 6 * MIB, at, 2 * MIB), 2 * MIB);
	sim_run(f.loop, 10000);
	assert_int_equal(tier_of(1), TIER_SSD);
	f.rules = no_rules;
}

TEST_MAIN(RULES_TEST(pinned_files_are_not_evicted),
	  RULES_TEST(cached_files_can_be_pinned),
	  RULES_TEST(pinned_files_are_admitted_to_a_full_cache),
	  RULES_TEST(pinned_files_do_not_evict_each_other),
	  RULES_TEST(a_pin_overrides_evict_first),
	  RULES_TEST(a_reclaimable_replica_does_not_evict_itself),
	  RULES_TEST(a_shrinking_directory_keeps_pinned_files),
	  RULES_TEST(never_cache_files_are_refused_or_evicted_first),
	  RULES_TEST(rules_outlive_stops_and_crashes),
	  RULES_TEST(a_scan_stays_within_its_quota),
	  RULES_TEST(a_quota_is_shared_by_workers),
	  RULES_TEST(a_reduced_quota_is_enforced_at_once),
	  RULES_TEST(a_file_larger_than_the_quota_evicts_nothing),
	  RULES_TEST(a_group_finds_its_files_among_many_in_other_directories),
	  RULES_TEST(pinned_files_count_against_the_quota),
	  RULES_TEST(files_move_to_their_pinned_tier),
	  RULES_TEST(a_partial_pin_yields_its_tier),
	  RULES_TEST(files_pinned_to_a_tier_are_not_demoted),
	  RULES_TEST(a_move_to_a_pinned_tier_resumes_after_a_crash),
	  RULES_TEST(a_large_file_moves_to_its_tier_once_complete))
