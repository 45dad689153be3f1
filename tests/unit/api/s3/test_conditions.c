/*
 * Tests the conditional headers, byte ranges, part lookup and HTTP dates of the
 * S3 gateway.
 */
#include "lib/test.h"

#include "api/s3/conditions.h"

#define ETAG    "\"abc\""
#define THEN_NS UINT64_C(1369353600900000000)
#define BEFORE  "Thu, 23 May 2013 23:59:59 GMT"
#define THEN    "Fri, 24 May 2013 00:00:00 GMT"

static void etags_take_precedence_over_dates(void **)
{
	static const struct {
		struct s3_conditions c;
		enum s3_verdict verdict;
	} cases[] = {
		{ { .match = "\"x\", " ETAG }, S3_MET },
		{ { .match = "abc" }, S3_MET },
		{ { .match = "*" }, S3_MET },
		{ { .match = "W/" ETAG }, S3_FAILED },
		{ { .match = "\"abcd\"" }, S3_FAILED },
		{ { .match = ETAG, .unmodified_since = BEFORE }, S3_MET },
		{ { .unmodified_since = BEFORE }, S3_FAILED },
		{ { .unmodified_since = THEN }, S3_MET },
		{ { .unmodified_since = "yesterday" }, S3_MET },
		{ { .none_match = "W/" ETAG }, S3_NOT_MODIFIED },
		{ { .none_match = "\"x\"", .modified_since = THEN }, S3_MET },
		{ { .modified_since = THEN }, S3_NOT_MODIFIED },
		{ { .modified_since = BEFORE }, S3_MET },
		{ { .match = "x", .none_match = ETAG }, S3_FAILED },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_int_equal(
			s3_conditions_evaluate(&cases[i].c, ETAG, THEN_NS),
			cases[i].verdict);
	assert_true(s3_if_range_matches(THEN, ETAG, THEN_NS));
	assert_false(s3_if_range_matches(BEFORE, ETAG, THEN_NS));
	assert_false(s3_if_range_matches("W/" ETAG, ETAG, THEN_NS));
}

static void ranges_are_clamped_to_the_object(void **)
{
	static const struct {
		const char *value;
		uint64_t length;
		enum s3_range kind;
		uint64_t offset, len;
	} cases[] = {
		{ "bytes=0-0", 10, S3_RANGE_PART, 0, 1 },
		{ "bytes=9-", 10, S3_RANGE_PART, 9, 1 },
		{ "bytes=-3", 10, S3_RANGE_PART, 7, 3 },
		{ "bytes=-30", 10, S3_RANGE_PART, 0, 10 },
		{ "bytes=2-18446744073709551617", 10, S3_RANGE_PART, 2, 8 },
		{ "bytes=18446744073709551617-", 10, S3_RANGE_UNSATISFIABLE, 0,
		  0 },
		{ "bytes=10-", 10, S3_RANGE_UNSATISFIABLE, 0, 0 },
		{ "bytes=-0", 10, S3_RANGE_UNSATISFIABLE, 0, 0 },
		{ "bytes=0-5", 0, S3_RANGE_UNSATISFIABLE, 0, 0 },
		{ "bytes=-5", 0, S3_RANGE_NONE, 0, 0 },
		{ "bytes=5-4", 10, S3_RANGE_NONE, 0, 0 },
		{ "bytes=0-1,3-4", 10, S3_RANGE_NONE, 0, 0 },
		{ "bytes=-", 10, S3_RANGE_NONE, 0, 0 },
		{ "bytes=", 10, S3_RANGE_NONE, 0, 0 },
		{ "lines=0-1", 10, S3_RANGE_NONE, 0, 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		uint64_t offset = 0, len = 0;

		assert_int_equal(s3_range_read(cases[i].value, cases[i].length,
					       &offset, &len),
				 cases[i].kind);
		assert_int_equal(offset, cases[i].offset);
		assert_int_equal(len, cases[i].len);
	}
}

static void a_part_is_found_among_runs(void **)
{
	static const uint64_t places[][2] = {
		{ 0, 8 }, { 8, 8 }, { 16, 5 }, { 21, 2 }, { 23, 2 }
	};
	uint64_t offset, len;

	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		assert_int_equal(
			s3_part_find("8x2,5,2x2", i + 1, &offset, &len), 5);
		assert_int_equal(offset, places[i][0]);
		assert_int_equal(len, places[i][1]);
	}
}

static void dates_are_read_in_the_three_forms_of_http(void **)
{
	static const char *const forms[] = { THEN,
					     "Friday, 24-May-13 00:00:00 GMT",
					     "Fri May 24 00:00:00 2013" };
	char date[S3_HTTP_DATE_SIZE];
	int64_t seconds;

	s3_http_date(date, THEN_NS);
	assert_string_equal(date, THEN);
	for (size_t i = 0; i < ARRAY_SIZE(forms); i++) {
		assert_true(s3_http_date_read(forms[i], &seconds));
		assert_int_equal(seconds, THEN_NS / 1000000000);
	}
	assert_false(s3_http_date_read("\"20130524\"", &seconds));
	assert_false(s3_http_date_read("Fri, 24 May 2013", &seconds));
	assert_false(s3_http_date_read(THEN ", " THEN, &seconds));
	assert_false(s3_http_date_read(THEN "; length=5", &seconds));
	assert_false(
		s3_http_date_read("Fri, 24 Mai 2013 00:00:00 GMT", &seconds));
}

TEST_MAIN(TEST(etags_take_precedence_over_dates),
	  TEST(ranges_are_clamped_to_the_object),
	  TEST(a_part_is_found_among_runs),
	  TEST(dates_are_read_in_the_three_forms_of_http))
