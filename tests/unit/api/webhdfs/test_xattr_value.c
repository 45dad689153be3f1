/*
 * Tests the text, hexadecimal and base64 encodings of extended attribute
 * values.
 */
#include "lib/test.h"

#include "api/webhdfs/xattr_value.h"

static void written_is(enum xattr_encoding encoding, const char *wanted)
{
	struct text t = { 0 };

	xattr_value_write(&t, encoding, "hi\xff!", 4);
	assert_string_equal(t.at, wanted);
	text_close(&t);
}

static void a_value_is_written_in_three_ways(void **)
{
	written_is(ENCODING_HEX, "0x6869ff21");
	written_is(ENCODING_BASE64, "0saGn/IQ==");
	written_is(ENCODING_TEXT, "\"hi\xef\xbf\xbd!\"");
}

static void read_is(const char *text, const char *wanted, size_t len)
{
	struct text t = { 0 };

	assert_int_equal(xattr_value_read(&t, text), wanted != NULL);
	if (wanted) {
		assert_int_equal(t.len, len);
		assert_memory_equal(t.at, wanted, len);
	}
	text_close(&t);
}

static void the_prefix_selects_the_decoding(void **)
{
	read_is("0X00fF", "\0\xff", 2);
	read_is("0sAP8=", "\0\xff", 2);
	read_is("\"0x\"", "0x", 2);
	read_is("\"", "\"", 1);
	read_is("plain", "plain", 5);
	read_is("0x123", NULL, 0);
	read_is("0xzz", NULL, 0);
	read_is("0s!!!!", NULL, 0);
}

TEST_MAIN(TEST(a_value_is_written_in_three_ways),
	  TEST(the_prefix_selects_the_decoding))
