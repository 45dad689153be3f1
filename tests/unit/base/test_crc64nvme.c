/* Tests CRC64NVME against known values and a bitwise reference implementation.
 */

#include "lib/test.h"

#include <string.h>

#include "base/crc64nvme.h"

static uint64_t by_definition(const uint8_t *buf, size_t len)
{
	uint64_t crc = UINT64_MAX;
	unsigned bit;
	size_t i;

	for (i = 0; i < len; i++) {
		crc ^= buf[i];
		for (bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^
			      (crc & 1 ? UINT64_C(0x9a6c9329ac4bc9b5) : 0);
	}
	return ~crc;
}

static void known_values(void **)
{
	assert_int_equal(crc64nvme(0, "", 0), 0);
	assert_int_equal(crc64nvme(0, "123456789", 9),
			 UINT64_C(0xae8b14860a799888));
}

static void every_length_and_alignment(void **)
{
	uint8_t buf[300];
	size_t start, len;

	for (len = 0; len < sizeof(buf); len++)
		buf[len] = (uint8_t)(len * 37 + len / 7);
	for (start = 0; start < 17; start++)
		for (len = 0; start + len <= sizeof(buf); len++)
			assert_int_equal(crc64nvme(0, buf + start, len),
					 by_definition(buf + start, len));
}

static void parts_give_the_same_as_the_whole(void **)
{
	uint8_t buf[100];
	size_t cut;

	memset(buf, 'a', sizeof(buf));
	for (cut = 0; cut <= sizeof(buf); cut++)
		assert_int_equal(crc64nvme(crc64nvme(0, buf, cut), buf + cut,
					   sizeof(buf) - cut),
				 crc64nvme(0, buf, sizeof(buf)));
}

/* Pieces below 32 bytes use the tables on every processor. */
static void the_tables_match_the_definition(void **)
{
	static uint8_t buf[31 * 4000];
	uint64_t crc = 0;

	for (size_t i = 0; i < sizeof(buf); i++)
		buf[i] = (uint8_t)(i * 37 + i / 7);
	for (size_t at = 0; at < sizeof(buf); at += 31)
		crc = crc64nvme(crc, buf + at, 31);
	assert_int_equal(crc, by_definition(buf, sizeof(buf)));
}

TEST_MAIN(TEST(the_tables_match_the_definition), TEST(known_values),
	  TEST(every_length_and_alignment),
	  TEST(parts_give_the_same_as_the_whole))
