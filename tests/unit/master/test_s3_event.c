/* Tests the parsing of S3 event notifications from Amazon S3 and Ceph. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "master/events/s3_event.h"

#define RECORD(bucket, key)                                              \
	"{\"eventVersion\":\"2.2\",\"s3\":{\"bucket\":{\"name\":" bucket \
	"},\"object\":{\"key\":" key ",\"size\":7}}}"

static struct s3_event e;
static struct err err;

static int read_text(const char *text)
{
	return s3_event_parse(&e, text, strlen(text), &err);
}

static void has_key(size_t i, const char *key)
{
	assert_true(i < e.n);
	assert_int_equal(e.keys[i].len, strlen(key));
	assert_memory_equal(e.keys[i].ptr, key, strlen(key));
}

static void all_keys_are_returned(void **)
{
	assert_int_equal(
		read_text("{\"Records\":[" RECORD(
			"\"b\"", "\"a/1.png\"") "," RECORD("\"b\"",
							   "\"a/2.png\"") "]}"),
		0);
	assert_string_equal(e.bucket, "b");
	assert_int_equal(e.n, 2);
	has_key(0, "a/1.png");
	has_key(1, "a/2.png");
	s3_event_close(&e);
}

/* An event does not show whether its sender URL-encodes keys. */
static void an_encoded_key_yields_both_forms(void **)
{
	assert_int_equal(read_text("{\"Records\":[" RECORD(
				 "\"b\"", "\"a+b%2Fc%C3%A4%zz%2\"") "]}"),
			 0);
	assert_int_equal(e.n, 2);
	has_key(0, "a+b%2Fc%C3%A4%zz%2");
	has_key(1, "a b/c\xc3\xa4%zz%2");
	s3_event_close(&e);
}

static void a_malformed_event_is_rejected(void **)
{
	static const char *const texts[] = {
		"",
		"{",
		"[]",
		"7",
		"{}",
		"{\"Records\":[]}",
		"{\"Records\":{}}",
		"{\"Records\":[1]}",
		"{\"Records\":[{\"s3\":{}}]}",
		"{\"Records\":[" RECORD("1", "\"k\"") "]}",
		"{\"Records\":[" RECORD("\"b\"", "[]") "]}",
		"{\"Records\":[" RECORD("\"b\"", "\"\"") "]}",
		"{\"Records\":[" RECORD("\"b\"", "\"k\"") "," RECORD(
			"\"other\"", "\"k\"") "]}",
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(read_text(texts[i]), -EINVAL);
		assert_true(err.msg[0]);
	}
}

static void too_many_records_are_rejected(void **)
{
	char *text = mem_alloc(200 * 600), *to = text;
	int i;

	to += sprintf(to, "{\"Records\":[");
	for (i = 0; i < 501; i++)
		to += sprintf(to, "%s" RECORD("\"b\"", "\"%d %%20\""),
			      i ? "," : "", i);
	sprintf(to, "]}");
	assert_int_equal(read_text(text), -EINVAL);
	assert_string_equal(err.msg, "more than 500 records");
	free(text);
}

TEST_MAIN(TEST(all_keys_are_returned), TEST(an_encoded_key_yields_both_forms),
	  TEST(a_malformed_event_is_rejected),
	  TEST(too_many_records_are_rejected))
