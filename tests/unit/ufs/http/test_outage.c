/* Tests which times count as an outage of a storage. */

#include "lib/test.h"

#include "runtime/report/metrics.h"
#include "ufs/http/outage.h"

/* Returns the milliseconds since the last call. */
static uint64_t take_ms(enum metric m)
{
	const uint64_t us = metric_value(m);

	metric_add(m, -us);
	return us / 1000;
}

static void concurrent_failures_count_once(void **)
{
	struct outage o = { 0 };

	outage_note_failure(&o, true, 1000, 3000);
	outage_note_failure(&o, true, 1100, 2000);
	outage_note_failure(&o, true, 2000, 4000);
	assert_int_equal(take_ms(METRIC_outage_awaited_us), 3000);
	assert_int_equal(take_ms(METRIC_outage_other_us), 0);
}

static void the_pause_after_a_failed_upload_counts(void **)
{
	struct outage o = { 0 };

	outage_note_upload(&o, true, 990, 1000);
	outage_note_upload(&o, false, 5000, 6000);
	outage_note_upload(&o, true, 8000, 9000);
	outage_note_upload(&o, false, 90000, 91000);
	assert_int_equal(take_ms(METRIC_outage_other_us), 4000);
}

static void only_a_long_silence_of_all_requests_counts(void **)
{
	struct outage o = { 0 };

	outage_note_silence(&o, true, 1000, 5000);
	outage_note_data(&o, 6000);
	outage_note_silence(&o, true, 1000, 10000);
	assert_int_equal(take_ms(METRIC_outage_awaited_us), 0);
	outage_note_silence(&o, true, 1000, 11000);
	outage_note_silence(&o, true, 1000, 12000);
	assert_int_equal(take_ms(METRIC_outage_awaited_us), 6000);
}

TEST_MAIN(TEST(concurrent_failures_count_once),
	  TEST(the_pause_after_a_failed_upload_counts),
	  TEST(only_a_long_silence_of_all_requests_counts))
