/* Tests the listing policy alone.  Its effect on requests is tested in
 * tests/unit/master/test_speculation.c. */

#include "lib/test.h"

#include "core/policy/listing_policy.h"

enum { PARENT = 1 };

static struct listing_policy p;

static int setup(void **)
{
	listing_policy_init(&p);
	return 0;
}

static int teardown(void **)
{
	listing_policy_close(&p);
	return 0;
}

static enum listing_reach use(uint64_t dir, bool is_listed)
{
	const struct listing_path path = { { dir, PARENT }, 2 };

	return listing_policy_use(&p, &path, USED_BY_LISTING, is_listed, 0);
}

static void lookups_earn_ever_longer_listings(void **)
{
	for (unsigned n = 1; n <= 200; n++)
		assert_int_equal(listing_policy_lookup(&p, 2, n),
				 n == 2 || n == 16 || n == 128 ? 4 * n : 0);
}

static void a_miss_pays_for_two_wrong_guesses(void **)
{
	listing_policy_looked_up(&p, "1.txt", 5, true);
	assert_false(listing_policy_expects_miss(&p, 2, "2.jpg", 5));
	for (unsigned found = 0; found < 4; found++) {
		assert_int_equal(listing_policy_expects_miss(&p, 2, "2.txt", 5),
				 found < 2);
		listing_policy_looked_up(&p, "2.txt", 5, false);
	}
}

static void old_state_is_forgotten(void **)
{
	assert_int_equal(listing_policy_lookup(&p, 2, 0), 0);
	assert_int_equal(listing_policy_lookup(&p, 2, 60000), 0);
	for (uint64_t dir = 3; dir < 50000; dir++)
		listing_policy_lookup(&p, dir, 60000);
	assert_in_range(p.dirs.used, 1, 40000);
}

static void a_directory_earns_once_and_by_its_cost(void **)
{
	for (uint64_t dir = 2; dir < 5; dir++)
		assert_int_equal(use(dir, false), REACH_NOTHING);
	assert_int_equal(use(5, false), REACH_SIBLINGS);
	for (uint64_t dir = 100; dir < 260; dir++)
		listing_policy_try(&p, dir, PARENT, LISTING_PAGE / 10, 0);
	for (unsigned i = 0; i < 10; i++)
		use(100 + i % 2, true);
	use(99, true); /* It was not listed ahead. */
	assert_null(listing_policy_next(&p, 0));
	use(102, true);
	assert_non_null(listing_policy_next(&p, 0));
}

static void groups_follow_the_size_of_subtrees(void **)
{
	struct listing_group g = { .parent = PARENT,
				   .members = 1,
				   .pages = 1,
				   .keys = 1000,
				   .last_keys = 1000,
				   .members_seen = 1,
				   .dirs_seen = 1 };
	unsigned probes = 0;

	listing_policy_group_abandoned(&p, &g, 2, 0);
	assert_true(listing_policy_is_direct(&p, 2));
	assert_true(listing_policy_group_size(&p, PARENT, 8, 0) > 1);
	listing_policy_group_abandoned(&p, &g, 3, 0);
	for (unsigned i = 0; i < 1000; i++)
		probes += listing_policy_group_size(&p, PARENT, 8, 0);
	assert_in_range(probes, 1, 10);
	g.keys = 20;
	listing_policy_group_completed(&p, &g, 0);
	assert_int_equal(listing_policy_group_size(&p, PARENT, 8, 0), 400);
}

TEST_MAIN(TEST_WITH(lookups_earn_ever_longer_listings),
	  TEST_WITH(a_miss_pays_for_two_wrong_guesses),
	  TEST_WITH(old_state_is_forgotten),
	  TEST_WITH(a_directory_earns_once_and_by_its_cost),
	  TEST_WITH(groups_follow_the_size_of_subtrees))
