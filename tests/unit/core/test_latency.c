/* Tests the read latency histogram and the budget for hedged reads. */

#include "lib/test.h"

#include "core/policy/latency.h"

static void count(struct latency *l, unsigned n, uint64_t ms)
{
	while (n-- > 0)
		latency_count(l, ms);
}

static void too_few_samples_give_no_estimate(void **)
{
	struct latency l = { 0 };

	assert_int_equal(latency_p99_ms(&l, 50), 50);
	count(&l, 99, 3);
	assert_int_equal(latency_p99_ms(&l, 50), 50);
	count(&l, 1, 3);
	assert_int_equal(latency_p99_ms(&l, 50), 3);
}

static void one_in_a_hundred_may_take_longer(void **)
{
	struct latency l = { 0 };

	count(&l, 990, 1);
	count(&l, 10, 400);
	assert_int_equal(latency_p99_ms(&l, 0), 1);
	count(&l, 10, 400);
	assert_in_range(latency_p99_ms(&l, 0), 400, 600);
}

static void the_estimate_is_within_fifty_percent(void **)
{
	struct latency l;
	uint64_t ms, usual;

	for (ms = 0; ms < 4000; ms++) {
		l = (struct latency){ 0 };
		count(&l, 200, ms);
		usual = latency_p99_ms(&l, 0);
		assert_in_range(usual, ms, ms + ms / 2);
	}
	l = (struct latency){ 0 };
	count(&l, 200, UINT64_MAX);
	assert_in_range(latency_p99_ms(&l, 0), 4000, 5000);
}

static void the_estimate_follows_recent_reads(void **)
{
	struct latency l = { 0 };

	count(&l, 100000, 200);
	count(&l, 30000, 2);
	assert_int_equal(latency_p99_ms(&l, 0), 2);
	count(&l, 200, 200);
	assert_in_range(latency_p99_ms(&l, 0), 200, 300);
}

/* The budget limits hedging even if every read is slow. */
static void only_a_fraction_of_reads_is_hedged(void **)
{
	const uint64_t len = 64 << 10;
	struct hedge_budget b;
	uint64_t i, again = 0;

	hedge_budget_init(&b);
	for (i = 0; i < 100000; i++) {
		again += hedge_budget_spend(&b, len);
		hedge_budget_earn(&b, len);
	}
	assert_in_range(again * len, 100000 * len / 100,
			100000 * len / 100 + HEDGE_BUDGET_MAX);
}

static void unused_budget_is_refunded(void **)
{
	struct hedge_budget b;
	unsigned n = 0;

	hedge_budget_init(&b);
	assert_false(hedge_budget_spend(&b, 4 << 20));
	hedge_budget_earn(&b, UINT32_MAX);
	while (hedge_budget_spend(&b, 4 << 20)) {
		hedge_budget_return(&b, 4 << 20);
		n++;
	}
	assert_int_equal(n, (HEDGE_BUDGET_MAX - (4 << 20)) / (16 << 10));
	hedge_budget_return(&b, UINT32_MAX);
	assert_int_equal(b.bytes, HEDGE_BUDGET_MAX);
}

TEST_MAIN(TEST(too_few_samples_give_no_estimate),
	  TEST(one_in_a_hundred_may_take_longer),
	  TEST(the_estimate_is_within_fifty_percent),
	  TEST(the_estimate_follows_recent_reads),
	  TEST(only_a_fraction_of_reads_is_hedged),
	  TEST(unused_budget_is_refunded))
