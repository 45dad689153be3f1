/*
 * Tests the parsing of S3-specific response headers.
 */
#include "lib/test.h"

#include "ufs/s3/s3_answer.h"

static struct s3_answer take(const char *name, const char *value)
{
	struct s3_answer a = { 0 };

	s3_answer_take(&a, name, value);
	return a;
}

static void checksums_are_read(void **)
{
	assert_string_equal(take("x-amz-checksum-crc32c", "4waSgw==").crc32c,
			    "4waSgw==");
	assert_string_equal(take("X-Amz-Checksum-CRC32", "y/Q5Jg==").crc32,
			    "y/Q5Jg==");
	assert_string_equal(
		take("x-amz-checksum-crc64nvme", "rosUhgp5mIg=").crc64nvme,
		"rosUhgp5mIg=");
	assert_string_equal(
		take("x-goog-hash", "crc32c=4waSgw==,md5=Ojk9c3dhfxgo").crc32c,
		"4waSgw==");
	assert_string_equal(take("x-goog-hash", "md5=Ojk9c3dhfxgo").crc32c, "");
	assert_string_equal(
		take("x-amz-checksum-crc32c", "0123456789abcdef").crc32c, "");
	assert_true(take("x-amz-checksum-type", "COMPOSITE").of_parts);
	assert_false(take("x-amz-checksum-type", "FULL_OBJECT").of_parts);
}

static void an_etag_may_not_be_an_md5(void **)
{
	static const char name[] = "x-amz-server-side-encryption";

	assert_false(take(name, "AES256").etag_no_md5);
	assert_true(take(name, "aws:kms").etag_no_md5);
	assert_true(take(name, "aws:kms:dsse").etag_no_md5);
	assert_true(take("x-amz-server-side-encryption-customer-algorithm",
			 "AES256")
			    .etag_no_md5);
}

static void region_and_compression_are_read(void **)
{
	assert_string_equal(
		take("X-Amz-Bucket-Region", "eu-west-3").bucket_region,
		"eu-west-3");
	assert_true(take("x-goog-stored-content-encoding", "gzip").packed);
	assert_false(take("x-goog-stored-content-encoding", "identity").packed);
	assert_false(take("content-encoding", "gzip").packed);
}

TEST_MAIN(TEST(checksums_are_read), TEST(an_etag_may_not_be_an_md5),
	  TEST(region_and_compression_are_read))
