/* Tests the parsers of ISO 8601. */

#include "lib/test.h"

#include <stdlib.h>
#include <time.h>

#include "runtime/system/iso_time.h"

enum { HOUR = 3600, DAY = 24 * HOUR };

static void time_and_zone_are_optional(void **)
{
	assert_int_equal(iso_time_parse("1970-01-02"), DAY);
	assert_int_equal(iso_time_parse("1970-01-02T00:01Z"), DAY + 60);
	assert_int_equal(iso_time_parse("1970-01-02T02:00:05.25+02:00"),
			 DAY + 5);
	assert_int_equal(iso_time_parse("2026-11-23T05:00:00.123Z"),
			 1795410000);
	assert_int_equal(iso_time_parse("1970-01-02T"), 0);
	assert_int_equal(iso_time_parse("yesterday"), 0);
	assert_int_equal(iso_time_parse(NULL), 0);
}

static void the_local_zone_is_only_a_default(void **)
{
	setenv("TZ", "EAST-2", 1);
	tzset();
	assert_int_equal(iso_time_parse_local("1970-01-02 02:00:00.000"), DAY);
	assert_int_equal(iso_time_parse_local("1970-01-02T00:00:00Z"), DAY);
	assert_int_equal(iso_time_parse("1970-01-02 00:00:00"), DAY);
}

static void the_basic_form_is_exact(void **)
{
	static const char *const bad[] = { "",
					   "19700102",
					   "1970012T010203Z",
					   "19700102T010203",
					   "19700102T010203Z ",
					   "19701302T010203Z",
					   "1970-01-02T01:02:03Z" };
	int64_t seconds;

	assert_true(iso_time_parse_basic("19700102T010203Z", &seconds));
	assert_int_equal(seconds, DAY + HOUR + 123);
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
		assert_false(iso_time_parse_basic(bad[i], &seconds));
}

TEST_MAIN(TEST(time_and_zone_are_optional),
	  TEST(the_local_zone_is_only_a_default), TEST(the_basic_form_is_exact))
