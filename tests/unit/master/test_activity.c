/* Tests how the leader turns the counters in heartbeats into a history. */

#include "lib/test.h"

#include "master/workers/activity.h"

#define T0 UINT64_C(1700000000000) /* the start of a step */

static struct activity history;
static struct activity_point points[ACTIVITY_POINTS];

static int teardown(void **)
{
	activity_close(&history);
	history = (struct activity){ 0 };
	return 0;
}

static void beat(uint32_t worker, uint64_t life, uint64_t ms, uint64_t bytes)
{
	const uint64_t counters[] = { [ACTIVITY_HIT_BYTES] = bytes };

	activity_add(&history,
		     &(struct activity_sample){
			     worker, life, T0 + ms, { counters, 1 } });
}

static size_t points_at(uint64_t ms)
{
	return activity_points(&history, 0, T0 + ms, points).points.n;
}

static uint64_t bytes_of(size_t point)
{
	assert_int_equal(points[point].counts.n, ACTIVITY_COUNTERS);
	return points[point].counts.at[ACTIVITY_HIT_BYTES];
}

static void a_steady_rate_is_flat_whenever_heartbeats_come(void **state)
{
	for (uint64_t ms = 0; ms < 35000; ms += 1300)
		for (uint32_t worker = 1; worker <= 1000; worker++)
			beat(worker, 1, ms, 777777 + ms);
	assert_int_equal(points_at(35000), 3);
	for (size_t i = 0; i < 3; i++)
		assert_int_equal(bytes_of(i), 1000 * ACTIVITY_STEP_MS);
	teardown(state);
}

static void a_restarted_worker_counts_from_zero(void **state)
{
	beat(1, 1, 1000, 1000000);
	beat(1, 1, 2000, 1000010);
	beat(1, 2, 3000, 5);
	beat(1, 3, 4000, 7); /* a reset, although the counter has grown */
	assert_int_equal(points_at(15000), 1);
	assert_int_equal(bytes_of(0), 10 + 5 + 7);
	teardown(state);
}

static void a_silence_is_a_gap_and_causes_no_spike(void **state)
{
	beat(1, 1, 1000, 0);
	beat(1, 1, 2000, 10);
	beat(0, 0, 21000, 0); /* only the leader is there */
	beat(0, 0, 22000, 0);
	beat(1, 1, 41000, 1000000);
	beat(1, 1, 42000, 1000020);
	assert_int_equal(points_at(55000), 3);
	assert_int_equal(bytes_of(0), 10);
	assert_int_equal(points[1].time_ms, T0 + 20000);
	assert_int_equal(points[1].counts.n, 0);
	assert_int_equal(points[2].time_ms, T0 + 40000);
	assert_int_equal(bytes_of(2), 20);
	teardown(state);
}

static void only_the_last_hour_is_kept(void **state)
{
	const uint64_t end_ms = 2 * 3600 * 1000 + 1000;

	for (uint64_t ms = 0; ms <= end_ms; ms += 1000)
		beat(1, 1, ms, ms);
	assert_int_equal(points_at(end_ms), ACTIVITY_POINTS);
	for (size_t i = 0; i < ACTIVITY_POINTS; i++)
		assert_int_equal(bytes_of(i), ACTIVITY_STEP_MS);
	assert_int_equal(points_at(2 * end_ms + 20000), 0);
	teardown(state);
}

TEST_MAIN(TEST(a_steady_rate_is_flat_whenever_heartbeats_come),
	  TEST(a_restarted_worker_counts_from_zero),
	  TEST(a_silence_is_a_gap_and_causes_no_spike),
	  TEST(only_the_last_hour_is_kept))
