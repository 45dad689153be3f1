/* Tests the limit on a load's requests against a model of a storage. */

#include "lib/test.h"

#include "core/policy/load_limit.h"

enum { UNLIMITED = 10000, ROUNDS = 1000 };

/* Serves `parallel` requests at once, and queues the others. */
struct storage {
	unsigned ms, parallel;
	unsigned jitter_ms; /* added at random, at most */
};

struct limits {
	unsigned mean, highest;
};

static struct limits run_load(struct load_limit *l, struct storage s)
{
	unsigned total = 0, highest = 0, n;
	uint64_t seed = 1, ms;

	for (unsigned round = 0; round < ROUNDS; round++) {
		n = l->requests;
		total += n;
		highest = n > highest ? n : highest;
		for (unsigned i = 0; i < n; i++) {
			seed = seed * 48271 % 2147483647;
			ms = s.ms + seed % (s.jitter_ms + 1);
			load_limit_note(l, l->round,
					n > s.parallel ? ms * n / s.parallel
						       : ms);
		}
	}
	return (struct limits){ total / ROUNDS, highest };
}

static struct limits limits_for(unsigned ms, unsigned parallel,
				unsigned jitter_ms)
{
	struct load_limit l;

	load_limit_init(&l);
	return run_load(&l, (struct storage){ ms, parallel, jitter_ms });
}

static void the_limit_follows_the_latency(void **state ATTR_UNUSED)
{
	assert_int_equal(limits_for(0, UNLIMITED, 0).highest, LOAD_LIMIT_MIN);
	assert_int_equal(limits_for(5, UNLIMITED, 0).highest, LOAD_LIMIT_MIN);
	assert_in_range(limits_for(20, UNLIMITED, 0).mean, 36, 40);
	assert_in_range(limits_for(50, UNLIMITED, 0).mean, 90, 100);
	assert_int_equal(limits_for(900, UNLIMITED, 0).highest, LOAD_LIMIT_MAX);
}

static void jitter_is_not_taken_for_queueing(void **state ATTR_UNUSED)
{
	assert_in_range(limits_for(15, UNLIMITED, 70).mean, 70, 100);
}

static void queueing_does_not_raise_the_limit(void **state ATTR_UNUSED)
{
	assert_int_equal(limits_for(100, 1, 0).highest, 20);
	assert_int_equal(limits_for(100, 16, 0).highest, 20);
	assert_in_range(limits_for(100, 48, 0).highest, 48, 60);
}

static void the_limit_follows_a_change(void **state ATTR_UNUSED)
{
	const struct storage near = { 2, UNLIMITED, 0 };
	const struct storage far = { 50, UNLIMITED, 0 };
	const struct storage busy = { 50, 8, 0 };
	struct load_limit l;

	load_limit_init(&l);
	run_load(&l, near);
	assert_in_range(run_load(&l, far).mean, 85, 100);
	assert_in_range(run_load(&l, busy).mean, 16, 20);
	assert_int_equal(run_load(&l, near).mean, LOAD_LIMIT_MIN);
}

static void requests_of_other_rounds_are_ignored(void **state ATTR_UNUSED)
{
	struct load_limit l;

	load_limit_init(&l);
	for (unsigned i = 0; i < 1000; i++)
		load_limit_note(&l, 0, 500);
	assert_int_equal(l.requests, LOAD_LIMIT_MIN);
}

TEST_MAIN(TEST(the_limit_follows_the_latency),
	  TEST(jitter_is_not_taken_for_queueing),
	  TEST(queueing_does_not_raise_the_limit),
	  TEST(the_limit_follows_a_change),
	  TEST(requests_of_other_rounds_are_ignored))
