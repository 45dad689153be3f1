/* Tests the miss policy alone.  Its effect on requests is tested in
 * tests/unit/master/test_absence.c. */

#include "lib/test.h"

#include "core/policy/listing_policy.h"
#include "core/policy/miss_policy.h"

enum { TTL_MS = 5000, TRIP_MS = 65 };

static struct miss_account accounts[2];
static struct miss_level levels[2]; /* a directory, and its parent's tree */
static struct miss_context x;
static uint64_t paced_ms;

static void prepare(unsigned dir_pages, unsigned tree_pages)
{
	const unsigned pages[] = { dir_pages, tree_pages };

	for (unsigned i = 0; i < 2; i++) {
		accounts[i] = (struct miss_account){ 0 };
		levels[i] = (struct miss_level){
			.account = &accounts[i],
			.id = i + 1,
			.names = (uint64_t)pages[i] * LISTING_PAGE,
			.is_listed = true,
		};
	}
	paced_ms = 0;
	x = (struct miss_context){ .ttl_ms = TTL_MS, .paced_ms = &paced_ms };
}

static struct miss_plan miss(unsigned after_ms)
{
	x.now_ms += after_ms;
	return miss_policy_miss(levels, 2, &x);
}

/* Returns the misses up to the next check, which it completes; or 0. */
static unsigned pay(unsigned gap_ms, enum miss_outcome outcome)
{
	for (unsigned n = 1; n < 10000; n++) {
		const struct miss_plan plan = miss(gap_ms);
		const struct miss_result r = { outcome, plan.pages, 1000 };

		if (plan.pages) {
			miss_policy_checked(&accounts[plan.level], &plan, &r,
					    &x);
			return n;
		}
	}
	return 0;
}

static void save(unsigned n)
{
	while (n--)
		miss_policy_saved(&accounts[0]);
}

static void misses_add_up_until_they_pause(void **)
{
	prepare(100, 100);
	assert_int_equal(pay(300, MISS_CHECKED), 100);
	prepare(100, 100);
	assert_int_equal(pay(1000, MISS_CHECKED), 0);
}

static void no_check_starts_that_would_outlast_the_ttl(void **)
{
	prepare(1000, 1);
	assert_int_equal(pay(0, MISS_CHECKED), 0);
	x.ttl_ms = 3600000;
	assert_int_equal(pay(0, MISS_CHECKED), 1);
}

static void a_check_that_earns_too_little_doubles_the_price(void **)
{
	prepare(50, 50);
	assert_int_equal(pay(200, MISS_CHECKED), 50);
	save(24);
	assert_int_equal(pay(200, MISS_FAILED), 100);
	assert_int_equal(pay(200, MISS_CHECKED), 200);
	save(25);
	assert_int_equal(pay(60000, MISS_CHECKED), 1);
}

static void a_tree_is_paid_for_by_several_children(void **)
{
	prepare(1, 50);
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(miss(TRIP_MS).level, 0);
	for (unsigned i = 1; i <= 50; i++) {
		levels[0].id = 100 + i;
		assert_int_equal(miss(TRIP_MS).level, i == 50);
	}
}

static void only_a_known_size_is_listed_in_parallel(void **)
{
	for (unsigned is_listed = 0; is_listed < 2; is_listed++) {
		struct miss_plan plan = { 0 };

		prepare(1, 50);
		levels[1].is_listed = is_listed;
		for (; !plan.level; levels[0].id++)
			plan = miss(TRIP_MS);
		assert_int_equal(plan.is_parallel, is_listed);
	}
}

static void checks_average_ten_pages_a_second(void **)
{
	prepare(100, 100);
	pay(TRIP_MS, MISS_CHECKED);
	for (unsigned i = 0; i < 10; i++) {
		const uint64_t began_ms = x.now_ms;

		save(10000);
		pay(TRIP_MS, MISS_CHECKED);
		assert_in_range(x.now_ms - began_ms, 10000, 13000);
	}
	save(10000);
	x.lookups = 100; /* They cost more than the check. */
	assert_int_equal(pay(TRIP_MS, MISS_CHECKED), 1);
}

static void a_renewal_is_paid_for_and_comes_in_time(void **)
{
	const struct miss_account *a = &accounts[0];

	prepare(20, 20);
	pay(TRIP_MS, MISS_CHECKED);
	save(10);
	assert_false(miss_policy_is_due(a, TTL_MS - 1, TTL_MS));
	save(1);
	assert_false(miss_policy_is_due(a, TTL_MS / 2, TTL_MS));
	assert_true(miss_policy_is_due(a, TTL_MS - 1500, TTL_MS));
	assert_int_equal(miss_policy_renew(a, &x).pages, 0);
	x.now_ms += TTL_MS - 1500;
	x.is_throttling = true;
	assert_int_equal(miss_policy_renew(a, &x).pages, 0);
	x.is_throttling = false;
	assert_int_equal(miss_policy_renew(a, &x).pages, 20);
}

TEST_MAIN(cmocka_unit_test(misses_add_up_until_they_pause),
	  cmocka_unit_test(no_check_starts_that_would_outlast_the_ttl),
	  cmocka_unit_test(a_check_that_earns_too_little_doubles_the_price),
	  cmocka_unit_test(a_tree_is_paid_for_by_several_children),
	  cmocka_unit_test(only_a_known_size_is_listed_in_parallel),
	  cmocka_unit_test(checks_average_ten_pages_a_second),
	  cmocka_unit_test(a_renewal_is_paid_for_and_comes_in_time))
