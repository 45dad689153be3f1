/* Tests the rate limiter and the exponential backoff helper. */

#include "lib/test.h"

#include "base/backoff.h"
#include "base/rate_limiter.h"

enum { NOW_MS = 50000 };

static void work_is_delayed_by_its_cost(void **)
{
	struct rate_limiter l = { .rate = 1000 };

	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS), 0);
	rate_limiter_charge(&l, NOW_MS, 500);
	rate_limiter_charge(&l, NOW_MS + 100, 500);
	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS + 100), 900);
	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS + 1000), 0);
}

static void costs_below_a_millisecond_add_up(void **)
{
	struct rate_limiter l = { .rate = 10000 };

	for (int i = 0; i < 1000; i++)
		rate_limiter_charge(&l, NOW_MS, 1);
	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS), 100);
}

static void idle_time_counts_up_to_the_burst(void **)
{
	struct rate_limiter l = { .rate = 1000, .burst_ms = 200 };

	rate_limiter_charge(&l, NOW_MS, 200);
	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS), 0);
	rate_limiter_charge(&l, 2 * NOW_MS, 300);
	assert_int_equal(rate_limiter_delay_ms(&l, 2 * NOW_MS), 100);
}

static void the_delay_can_be_bounded(void **)
{
	struct rate_limiter l = { .rate = 1, .max_delay_ms = 10000 };

	rate_limiter_charge(&l, NOW_MS, 1 << 30);
	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS), 10000);
	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS + 10000), 0);
}

static void a_rate_of_zero_is_no_limit(void **)
{
	struct rate_limiter l = { .rate = 1 };

	rate_limiter_charge(&l, NOW_MS, 100);
	l.rate = 0;
	rate_limiter_charge(&l, NOW_MS, 100);
	assert_int_equal(rate_limiter_delay_ms(&l, NOW_MS), 0);
}

static void huge_charges_do_not_overflow(void **)
{
	struct rate_limiter l = { .rate = 1 };

	for (int i = 0; i < 5000; i++) {
		rate_limiter_charge(&l, NOW_MS, UINT64_MAX);
		assert_true(rate_limiter_delay_ms(&l, NOW_MS) > UINT32_MAX);
	}
}

static void backoff_doubles_up_to_its_maximum(void **)
{
	assert_int_equal(backoff_ms(0, 100, 5000), 100);
	assert_int_equal(backoff_ms(5, 100, 5000), 3200);
	assert_int_equal(backoff_ms(0, 100, 50), 50);
	for (unsigned retry = 6; retry < 200; retry++)
		assert_int_equal(backoff_ms(retry, 100, 5000), 5000);
}

TEST_MAIN(TEST(work_is_delayed_by_its_cost),
	  TEST(costs_below_a_millisecond_add_up),
	  TEST(idle_time_counts_up_to_the_burst),
	  TEST(the_delay_can_be_bounded), TEST(a_rate_of_zero_is_no_limit),
	  TEST(huge_charges_do_not_overflow),
	  TEST(backoff_doubles_up_to_its_maximum))
