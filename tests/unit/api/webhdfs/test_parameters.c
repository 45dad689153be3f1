/* Tests the parsing of WebHDFS query parameters. */
#include "lib/test.h"

#include <stdlib.h>

#include "api/webhdfs/operations.h"

static struct http_pair arguments[2];
static struct api_request request = { .head.arguments = arguments };
static unsigned thrown;
static void *owned;

/* Stubs for the two functions that the parsers need from the gateway. */
void webhdfs_throw(struct api_request *, enum webhdfs_exception, const char *,
		   ...)
{
	thrown++;
}

void *api_request_own(struct api_request *, void *memory)
{
	free(owned);
	return owned = memory;
}

static struct api_request *given(const char *value)
{
	arguments[0] = (struct http_pair){ "Name", value };
	thrown = 0;
	return &request;
}

static void empty_and_null_count_as_missing(void **)
{
	int64_t n = 7;
	bool flag = true;

	assert_null(webhdfs_text(given(""), "name"));
	assert_true(webhdfs_flag(given(""), "name", &flag) && flag);
	assert_true(webhdfs_number(given("null"), "name", 0, 1, &n));
	assert_true(webhdfs_number(given("1"), "other", 0, 1, &n));
	assert_int_equal(n, 7);
}

static void a_number_is_whole_and_in_its_range(void **)
{
	static const char *const wrong[] = {
		"-1", "1x", " 1", "0x1", "-", "1.0", "9223372036854775808"
	};
	uint32_t mode;
	int64_t n;

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		assert_false(webhdfs_number(given(wrong[i]), "name", 0,
					    INT64_MAX, &n));
		assert_int_equal(thrown, 1);
	}
	assert_true(webhdfs_number(given("010"), "name", 0, 10, &n));
	assert_int_equal(n, 10);
	assert_true(webhdfs_octal(given("1777"), "name", &mode));
	assert_int_equal(mode, 01777);
	assert_false(webhdfs_octal(given("4755"), "name", &mode));
	assert_false(webhdfs_octal(given("8"), "name", &mode));
}

static void keywords_are_case_insensitive(void **)
{
	static const char *const words[] = { "A", "B", "C", NULL };
	unsigned bits = 0;
	bool flag = false;

	assert_true(webhdfs_words(given("c, A"), "name", words, &bits));
	assert_int_equal(bits, 5);
	assert_false(webhdfs_words(given("a,d"), "name", words, &bits));
	assert_true(webhdfs_flag(given("True"), "name", &flag) && flag);
	assert_false(webhdfs_flag(given("yes"), "name", &flag));
}

TEST_MAIN(TEST(empty_and_null_count_as_missing),
	  TEST(a_number_is_whole_and_in_its_range),
	  TEST(keywords_are_case_insensitive))
