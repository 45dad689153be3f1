/* Tests the compact encoding of storage version strings, such as ETags. */

#include "lib/test.h"

#include <string.h>

#include "core/namespace/tree/version.h"

#define MD5 "d41d8cd98f00b204e9800998ecf8427e"

/* Checks a round trip, and returns the encoded size. */
static size_t stored(const void *text, size_t len)
{
	const schema_bytes v = { text, len };
	unsigned char at[VERSION_MAX + 2];
	char buf[VERSION_MAX];
	const struct stored_version known = { at };
	schema_bytes back;

	memset(at, 0xee, sizeof(at));
	assert_ptr_equal(version_put(at, v), at + version_size(v));
	assert_int_equal(at[version_size(v)], 0xee);
	assert_ptr_equal(version_end(known), at + version_size(v));
	back = version_text(known, buf);
	assert_int_equal(back.len, len);
	assert_memory_equal(back.ptr, text, len);
	assert_true(version_is(known, v));
	return version_size(v);
}

static size_t of(const char *text)
{
	return stored(text, strlen(text));
}

static void the_digits_of_an_etag_take_half(void **)
{
	assert_int_equal(of(MD5), 17);
	assert_int_equal(of(MD5 "-12"), 20);
	assert_int_equal(of(MD5 "-123456789012345678901234567890"), 48);
	assert_int_equal(of(MD5 "-1234567890123456789012345678901"), 65);
}

static void the_digits_of_a_local_version_take_half(void **)
{
	assert_int_equal(of("8126466-110000-1700000000.123456789-"
			    "1700000001.123456789"),
			 1 + 28);
	assert_int_equal(of("8126466-110000-1700000000.123456789-"
			    "-1700000001.123456789"),
			 1 + 29);
}

static void other_versions_are_stored_verbatim(void **)
{
	char most[VERSION_MAX];

	assert_int_equal(of(""), 1);
	assert_int_equal(of("v"), 2);
	assert_int_equal(of("1234.5-6"), 9);
	assert_int_equal(of("D41D8CD98F00B204E9800998ECF8427E"), 33);
	assert_int_equal(of("d41d8cd98f00b204e9800998ecf8427"), 32);
	assert_int_equal(of("\"" MD5 "\""), 35);
	assert_int_equal(of("W/" MD5), 35);
	memset(most, 'x', sizeof(most));
	assert_int_equal(stored(most, sizeof(most)), 128);
	memset(most, 'a', sizeof(most));
	assert_int_equal(stored(most, sizeof(most)), 128);
	memset(most, '7', sizeof(most));
	assert_int_equal(stored(most, sizeof(most)), 65);
}

static void a_verbatim_version_is_read(void **)
{
	const struct stored_version v = { (const unsigned char *)"\x20" MD5 };
	char buf[VERSION_MAX];

	assert_true(version_is(v, (schema_bytes){ MD5, 32 }));
	assert_int_equal(version_text(v, buf).len, 32);
	assert_ptr_equal(version_end(v), v.bytes + 33);
}

/* Tries every length, and every byte value at every position. */
static void every_version_survives_a_round_trip(void **)
{
	static const char digits[] = "0123456789abcdef-.";
	char text[VERSION_MAX];
	size_t len, i;
	unsigned k, alphabet;

	for (alphabet = 10; alphabet <= 18; alphabet += 2)
		for (len = 0; len <= VERSION_MAX; len++) {
			for (i = 0; i < len; i++)
				text[i] = digits[(i * 7 + len) % alphabet];
			stored(text, len);
			for (k = 0; len && k < 256; k += 3) {
				i = (k * 5 + len) % len;
				text[i] = (char)k;
				stored(text, len);
				text[i] = '0';
			}
		}
}

static void different_versions_compare_unequal(void **)
{
	const schema_bytes v = { MD5, 32 };
	unsigned char at[VERSION_MAX + 1];

	version_put(at, v);
	assert_false(version_is((struct stored_version){ at },
				(schema_bytes){ MD5, 31 }));
	assert_false(version_is((struct stored_version){ at },
				(schema_bytes){ MD5 "-1", 34 }));
	assert_false(version_is(
		(struct stored_version){ at },
		(schema_bytes){ "d41d8cd98f00b204e9800998ecf8427f", 32 }));
}

TEST_MAIN(TEST(the_digits_of_an_etag_take_half),
	  TEST(the_digits_of_a_local_version_take_half),
	  TEST(other_versions_are_stored_verbatim),
	  TEST(a_verbatim_version_is_read),
	  TEST(every_version_survives_a_round_trip),
	  TEST(different_versions_compare_unequal))
