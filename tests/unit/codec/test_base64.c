/*
 * Tests base64 encoding and decoding in both alphabets.
 */
#include "lib/test.h"

#include <string.h>

#include "codec/base64.h"

static void is_written_as(const char *bytes, bool url, const char *want)
{
	struct text t = { 0 };

	base64_add(&t, bytes, strlen(bytes), url);
	assert_string_equal(t.at, want);
	text_clear(&t);
	assert_true(base64_decode(&t, want, strlen(want)));
	assert_string_equal(t.at, bytes);
	text_close(&t);
}

static void both_alphabets_are_written_and_read(void **)
{
	is_written_as("", false, "");
	is_written_as("f", false, "Zg==");
	is_written_as("fo", false, "Zm8=");
	is_written_as("foobar", false, "Zm9vYmFy");
	is_written_as("\xfb\xff\xfe\xff", false, "+//+/w==");
	is_written_as("\xfb\xff\xfe\xff", true, "-__-_w");
}

static void invalid_base64_is_rejected(void **)
{
	static const char *const wrong[] = { "Z",    "Zm9vY", "Zg===",
					     "Z=g=", "Zm 9",  "Zm9\xff" };
	struct text t = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
		assert_false(base64_decode(&t, wrong[i], strlen(wrong[i])));
	assert_false(base64_decode(&t, "Zm\0v", 4));
	text_close(&t);
}

TEST_MAIN(TEST(both_alphabets_are_written_and_read),
	  TEST(invalid_base64_is_rejected))
