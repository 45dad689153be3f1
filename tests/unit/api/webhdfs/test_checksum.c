/*
 * Tests the HDFS file checksum against fixed values.
 * test_webhdfs_matches_hdfs.py compares it with a real HDFS.
 */
#include "lib/test.h"

#include "api/webhdfs/checksum.h"

static void sum_is(size_t len, size_t piece, const char *algorithm,
		   const char *bytes)
{
	struct hdfs_checksum *c = hdfs_checksum_new(1024);
	struct hdfs_checksum_text t;
	unsigned char file[5000];

	for (size_t i = 0; i < len; i++)
		file[i] = (unsigned char)(i % 251);
	for (size_t at = 0; at < len; at += piece)
		hdfs_checksum_add(c, file + at,
				  len - at < piece ? len - at : piece);
	t = hdfs_checksum_end(c);
	assert_string_equal(t.algorithm, algorithm);
	assert_string_equal(t.bytes, bytes);
}

static void an_empty_file_has_an_algorithm_of_its_own(void **)
{
	sum_is(0, 512, "MD5-of-0MD5-of-0CRC32",
	       "000000000000000000000000"
	       "70bc8f4b72a86921468bf8e8441dce5100000000");
}

static void a_single_block_omits_the_block_size(void **)
{
	sum_is(1024, 512, "MD5-of-0MD5-of-512CRC32C",
	       "000002000000000000000000"
	       "50ff11bcb16278c91f4d4bdfcbaa2bab00000000");
}

static void pieces_need_not_end_where_blocks_do(void **)
{
	for (size_t piece = 512; piece <= 5120; piece += 512)
		sum_is(5000, piece, "MD5-of-2MD5-of-512CRC32C",
		       "000002000000000000000002"
		       "2dda31ce8ffbb69839e22b05b864361700000000");
}

TEST_MAIN(TEST(an_empty_file_has_an_algorithm_of_its_own),
	  TEST(a_single_block_omits_the_block_size),
	  TEST(pieces_need_not_end_where_blocks_do))
