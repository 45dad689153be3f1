/*
 * Tests the parts of WebHDFS authentication that need no I/O: delegation
 * tokens, and the mapping of Kerberos principals to user names.
 */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "api/webhdfs/auth_spnego.h"
#include "api/webhdfs/auth_token.h"
#include "codec/base64.h"

static const uint8_t key[SECRET_KEY_LEN] = "of the cluster";

static struct delegation_token example(void)
{
	struct delegation_token t = { .owner = "bob",
				      .renewer = "yarn",
				      .real_user = "hue",
				      .issued_ms = 127,
				      .last_ms = 0x1234567890,
				      .number = (UINT64_C(1) << 31) + 128 };

	token_sign(&t, key, "secret", "OPEN /a");
	return t;
}

/* Returns the example token, decoded from base64. */
static struct text raw_token(void)
{
	const struct delegation_token t = example();
	struct text url = { 0 }, raw = { 0 };

	token_add(&url, &t, "K", "S");
	assert_true(base64_decode(&raw, url.at, url.len));
	text_close(&url);
	return raw;
}

static bool is_accepted(const char *raw, size_t len, struct delegation_token *t)
{
	struct text url = { 0 };
	bool good;

	base64_add(&url, raw, len, true);
	good = token_parse(t, url.at) &&
	       token_is_signed(t, key, "secret", "OPEN /a");
	text_close(&url);
	return good;
}

static void a_token_has_the_identifier_of_hdfs(void **)
{
	static const char want[] = "\30\0\3bob\4yarn\3hue\177"
				   "\x8b\x12\x34\x56\x78\x90\x8f\x80\1\40";
	struct text raw = raw_token();
	struct delegation_token t;

	assert_memory_equal(raw.at, want, sizeof(want) - 1);
	assert_string_equal(raw.at + sizeof(want) - 1 + SIGNATURE_LEN,
			    "\1K\1S");
	assert_true(is_accepted(raw.at, raw.len, &t));
	assert_string_equal(t.renewer, "yarn");
	assert_int_equal(t.number, example().number);
	text_close(&raw);
}

static void no_byte_but_kind_and_service_can_change(void **)
{
	struct text raw = raw_token();
	const size_t signed_len = raw.len - strlen("\1K\1S");
	struct delegation_token t;

	for (size_t at = 0; at < raw.len; at++) {
		const char was = raw.at[at];

		assert_int_equal(is_accepted(raw.at, at, &t), at >= signed_len);
		for (unsigned flip = 1; flip < 256; flip++) {
			raw.at[at] = (char)(was ^ flip);
			assert_int_equal(is_accepted(raw.at, raw.len, &t),
					 at >= signed_len);
		}
		raw.at[at] = was;
	}
	text_close(&raw);
}

static void a_token_is_bound_to_cluster_secret_and_scope(void **)
{
	const uint8_t other[SECRET_KEY_LEN] = "of another";
	const struct delegation_token t = example();

	assert_false(token_is_signed(&t, other, "secret", "OPEN /a"));
	assert_false(token_is_signed(&t, key, "rotated", "OPEN /a"));
	assert_false(token_is_signed(&t, key, "secret", "OPEN /a/b"));
	assert_false(token_is_signed(&t, key, "secret", ""));
}

static void is_named(const char *principal, const char *want)
{
	char *name = spnego_name_of(principal, "HTTP/host@OURS");

	assert_string_equal(name ? name : "(refused)", want);
	free(name);
}

static void only_principals_of_our_realm_have_names(void **)
{
	is_named("alice@OURS", "alice");
	is_named("yarn/node7@OURS", "yarn");
	is_named("alice@THEIRS", "(refused)");
	is_named("alice@OURS.THEIRS", "(refused)");
	is_named("alice@THEIRS\\@OURS", "(refused)");
	is_named("alice\\@THEIRS@OURS", "(refused)");
	is_named("alice\\/x@OURS", "(refused)");
	is_named("alice", "(refused)");
}

TEST_MAIN(TEST(a_token_has_the_identifier_of_hdfs),
	  TEST(no_byte_but_kind_and_service_can_change),
	  TEST(a_token_is_bound_to_cluster_secret_and_scope),
	  TEST(only_principals_of_our_realm_have_names))
