/* Tests the text form of join tokens, and the pre-shared keys. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "security/token.h"

static const struct join_token sample = {
	.cluster = "cluster of test",
	.id = UINT64_C(0xfedcba9876543210),
	.secret = "\xfb\xff\xfe a secret of thirty-two byte",
	.masters = "master1:7000,[fd00::1]:7000",
};

static void expect_sample(const char *text, size_t len)
{
	struct join_token t;

	assert_int_equal(join_token_parse(&t, text, len, NULL), 0);
	assert_memory_equal(&t, &sample, sizeof(t));
}

static void expect_error(const char *text, size_t len, const char *words)
{
	struct join_token t;
	struct err err;

	assert_int_equal(join_token_parse(&t, text, len, &err), -EINVAL);
	if (!strstr(err.msg, words))
		fail_msg("%zu characters: %s", len, err.msg);
}

static void any_addresses_survive_in_one_plain_word(void **)
{
	struct join_token t = sample, parsed;

	memset(t.masters, 0, sizeof(t.masters));
	for (size_t len = 0; len < sizeof(t.masters); len++) {
		char *text;

		memset(t.masters, '~', len);
		text = join_token_format(&t);
		assert_null(strpbrk(text, "+/= \n"));
		assert_int_equal(
			join_token_parse(&parsed, text, strlen(text), NULL), 0);
		assert_memory_equal(&parsed, &t, sizeof(t));
		free(text);
	}
}

static void tokens_are_read_as_people_save_them(void **)
{
	static const char *const around[][2] = {
		{ "", "\n" },
		{ " \t", "\r\n\r\n" },
		{ "\xef\xbb\xbf", "\r\n" },
		{ "\"", "\"\n" },
		{ "\xe2\x80\x9c", "\xe2\x80\x9d\xc2\xa0" },
	};
	char *text = join_token_format(&sample), saved[1000];
	const size_t len = strlen(text);

	for (size_t i = 0; i < ARRAY_SIZE(around); i++) {
		snprintf(saved, sizeof(saved), "%s%s%s", around[i][0], text,
			 around[i][1]);
		expect_sample(saved, strlen(saved));
	}
	snprintf(saved, sizeof(saved), "%.72s\r\n  %s", text, text + 72);
	expect_sample(saved, strlen(saved));
	memset(saved, 0, sizeof(saved));
	memcpy(saved, "\xff\xfe", 2); /* UTF-16 */
	for (size_t i = 0; i < len; i++)
		saved[2 + 2 * i] = text[i];
	expect_sample(saved, 2 + 2 * len);
	free(text);
}

static void each_fault_has_its_message(void **)
{
	char *text = join_token_format(&sample), other[4000];
	const size_t len = strlen(text);

	expect_error(" \n", 2, "is empty");
	expect_error("0123456789abcdef", 16, "not a token");
	expect_error("acached2_AAAA", 13, "later release");
	for (size_t i = 1; i < len; i++)
		expect_error(text, i, "truncated");
	snprintf(other, sizeof(other), "%s\n%s\n", text, text);
	expect_error(other, strlen(other), "other text follows");
	memset(other + len, 'x', sizeof(other) - len);
	expect_error(other, sizeof(other), "other text follows");
	for (size_t i = strlen("acached1_AAA"); i < len; i++) {
		memcpy(other, text, len);
		other[i] = other[i] == 'A' ? 'B' : 'A';
		expect_error(other, len, "damaged");
		other[i] = '*';
		expect_error(other, len, "damaged");
	}
	free(text);
}

static void pre_shared_keys_depend_on_the_secret(void **)
{
	uint8_t a[SECRET_KEY_LEN], b[SECRET_KEY_LEN];
	char name[CREDENTIAL_PSK_NAME_MAX];
	struct join_token t = sample;

	join_token_psk(&t, name, a);
	assert_string_equal(name, "token:fedcba9876543210");
	t.secret[31] ^= 1;
	join_token_psk(&t, name, b);
	assert_memory_not_equal(a, b, sizeof(a));
	user_key_psk("KEY", "secret one", name, a);
	assert_string_equal(name, "user:KEY");
	user_key_psk("KEY", "secret two", name, b);
	assert_memory_not_equal(a, b, sizeof(a));
}

/* Otherwise a worker of release 0.3.0 would refuse the leader's tickets. */
static void principals_are_hashed_as_in_0_3_0(void **)
{
	static const uint8_t released[] = { 0x9f, 1,    0xa0, 0,   0,    0x90,
					    0xc2, 0xc2, 0,    0,   0x90, 0,
					    0,    0xc2, 0,    0xc2 };
	msgpack_sbuffer bytes;
	msgpack_packer packer;

	msgpack_sbuffer_init(&bytes);
	msgpack_packer_init(&packer, &bytes, msgpack_sbuffer_write);
	principal_put_hashed(&packer, &principal_admin);
	assert_int_equal(bytes.size, sizeof(released));
	assert_memory_equal(bytes.data, released, sizeof(released));
	msgpack_sbuffer_destroy(&bytes);
}

TEST_MAIN(TEST(any_addresses_survive_in_one_plain_word),
	  TEST(tokens_are_read_as_people_save_them),
	  TEST(each_fault_has_its_message),
	  TEST(pre_shared_keys_depend_on_the_secret),
	  TEST(principals_are_hashed_as_in_0_3_0))
