/*
 * Implements token.h.
 *
 * A token is TOKEN_PREFIX followed by these bytes in URL-safe base64:
 *
 *     u16       length of the addresses
 *     16 bytes  cluster id
 *     u64       token id
 *     32 bytes  secret
 *               addresses, and zeros up to a multiple of 3 bytes in all
 *     u32       CRC32C of all the preceding bytes
 *
 * Integers are big-endian.  The length comes first, so that a truncated token
 * can be told from one with a wrong character.
 */
#include "security/token.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mem.h"

#define TOKEN_FAMILY "acached"
#define TOKEN_PREFIX JOIN_TOKEN_PREFIX

enum {
	PREFIX_LEN = sizeof(TOKEN_PREFIX) - 1,
	AT_CLUSTER = 2,
	AT_ID = AT_CLUSTER + 16,
	AT_SECRET = AT_ID + 8,
	AT_MASTERS = AT_SECRET + SECRET_KEY_LEN,
	CRC_LEN = 4,
	BYTES_MAX = AT_MASTERS + JOIN_TOKEN_MASTERS_MAX + CRC_LEN + 2,
	/* One more than the longest token, so that excess text is noticed. */
	TEXT_MAX = PREFIX_LEN + BYTES_MAX / 3 * 4 + 1,
};

/* The forms that a token has while it is parsed.  All contain the secret. */
struct token_buffers {
	char text[TEXT_MAX + 1];
	uint8_t bytes[BYTES_MAX];
};

static void put_number(uint8_t *to, uint64_t value, size_t len)
{
	for (; len--; value >>= 8)
		to[len] = (uint8_t)value;
}

static uint64_t get_number(const uint8_t *from, size_t len)
{
	uint64_t value = 0;

	for (size_t i = 0; i < len; i++)
		value = value << 8 | from[i];
	return value;
}

static size_t token_size(size_t masters_len)
{
	return (AT_MASTERS + masters_len + CRC_LEN + 2) / 3 * 3;
}

static void replace_all(char *s, char from, char to)
{
	while ((s = strchr(s, from)))
		*s = to;
}

char *join_token_format(const struct join_token *t)
{
	const size_t masters_len = strnlen(t->masters, sizeof(t->masters) - 1);
	const size_t size = token_size(masters_len);
	char *text = mem_alloc(TEXT_MAX), *digits = text + PREFIX_LEN;
	uint8_t bytes[BYTES_MAX] = { 0 };

	put_number(bytes, masters_len, AT_CLUSTER);
	memcpy(bytes + AT_CLUSTER, t->cluster, sizeof(t->cluster));
	put_number(bytes + AT_ID, t->id, sizeof(t->id));
	memcpy(bytes + AT_SECRET, t->secret, sizeof(t->secret));
	memcpy(bytes + AT_MASTERS, t->masters, masters_len);
	put_number(bytes + size - CRC_LEN, crc32c(0, bytes, size - CRC_LEN),
		   CRC_LEN);
	memcpy(text, TOKEN_PREFIX, PREFIX_LEN);
	EVP_EncodeBlock((unsigned char *)digits, bytes, (int)size);
	replace_all(digits, '+', '-');
	replace_all(digits, '/', '_');
	secret_wipe(bytes, sizeof(bytes));
	return text;
}

/* Drops what editors, mail and chat programs add: white space of any kind, line
 * breaks, quotes, byte order marks, and the zero bytes of UTF-16.  The checksum
 * shows whether anything else was lost.  Returns the length. */
static size_t token_clean(char out[TEXT_MAX + 1], const char *text, size_t len)
{
	size_t n = 0;

	for (size_t i = 0; i < len && n < TEXT_MAX; i++) {
		const unsigned char c = (unsigned char)text[i];

		if (c > ' ' && c < 0x7f && !strchr("\"'`", c))
			out[n++] = (char)c;
	}
	out[n] = '\0';
	return n;
}

static int token_check_prefix(const char *text, size_t len, struct err *err)
{
	const size_t family_len = strlen(TOKEN_FAMILY);

	if (len == 0)
		return err_set(err, -EINVAL,
			       "the token is empty: create one with `acached "
			       "admin token create`");
	if (strncmp(text, TOKEN_PREFIX, len < PREFIX_LEN ? len : PREFIX_LEN) ==
	    0)
		return 0;
	if (len >= PREFIX_LEN && strncmp(text, TOKEN_FAMILY, family_len) == 0 &&
	    text[family_len] > '1' && text[family_len] <= '9')
		return err_set(err, -EINVAL,
			       "the token is from a later release of acached: "
			       "upgrade this host");
	return err_set(err, -EINVAL,
		       "the text is not a token, because it does not begin "
		       "with " TOKEN_PREFIX ": use the line that `acached "
		       "admin token create` prints");
}

static int token_damaged(struct err *err)
{
	return err_set(err, -EINVAL,
		       "the token is damaged, because its checksum does not "
		       "match: copy it again");
}

static bool token_decode(struct token_buffers *b, size_t size)
{
	return EVP_DecodeBlock(b->bytes, (unsigned char *)b->text + PREFIX_LEN,
			       (int)(size / 3 * 4)) == (int)size;
}

static int token_parse_clean(struct join_token *out, struct token_buffers *b,
			     size_t len, struct err *err)
{
	size_t masters_len, size, expected;

	if (len < PREFIX_LEN + 4)
		return err_set(err, -EINVAL,
			       "the token is truncated after %zu characters: "
			       "copy all of it",
			       len);
	replace_all(b->text + PREFIX_LEN, '-', '+');
	replace_all(b->text + PREFIX_LEN, '_', '/');
	if (!token_decode(b, 3))
		return token_damaged(err);
	masters_len = get_number(b->bytes, AT_CLUSTER);
	if (masters_len >= sizeof(out->masters))
		return token_damaged(err);
	size = token_size(masters_len);
	expected = PREFIX_LEN + size / 3 * 4;
	if (len < expected)
		return err_set(err, -EINVAL,
			       "the token is truncated, with %zu of its %zu "
			       "characters: copy all of it",
			       len, expected);
	if (!token_decode(b, size) ||
	    get_number(b->bytes + size - CRC_LEN, CRC_LEN) !=
		    crc32c(0, b->bytes, size - CRC_LEN) ||
	    memchr(b->bytes + AT_MASTERS, 0, masters_len))
		return token_damaged(err);
	if (len > expected)
		return err_set(err, -EINVAL,
			       "other text follows the token: remove it");
	memcpy(out->cluster, b->bytes + AT_CLUSTER, sizeof(out->cluster));
	out->id = get_number(b->bytes + AT_ID, sizeof(out->id));
	memcpy(out->secret, b->bytes + AT_SECRET, sizeof(out->secret));
	memcpy(out->masters, b->bytes + AT_MASTERS, masters_len);
	return 0;
}

int join_token_parse(struct join_token *out, const char *text, size_t len,
		     struct err *err)
{
	struct token_buffers b;
	const size_t clean_len = token_clean(b.text, text, len);
	int rv = token_check_prefix(b.text, clean_len, err);

	memset(out, 0, sizeof(*out));
	if (!rv)
		rv = token_parse_clean(out, &b, clean_len, err);
	secret_wipe(&b, sizeof(b));
	return rv;
}

void join_token_psk(const struct join_token *t,
		    char name[CREDENTIAL_PSK_NAME_MAX],
		    uint8_t psk[SECRET_KEY_LEN])
{
	snprintf(name, CREDENTIAL_PSK_NAME_MAX, PSK_TOKEN_PREFIX "%016" PRIx64,
		 t->id);
	secret_derive(t->secret, "token psk", psk);
}

/* The secret key has any length, so it is first reduced to 32 bytes by
 * HKDF-Extract, which is an HMAC with a fixed salt. */
void user_key_psk(const char *access_key, const char *secret_key,
		  char name[CREDENTIAL_PSK_NAME_MAX],
		  uint8_t psk[SECRET_KEY_LEN])
{
	static const uint8_t salt[SECRET_KEY_LEN] = "acached user key";
	uint8_t extracted[SECRET_KEY_LEN];

	snprintf(name, CREDENTIAL_PSK_NAME_MAX, PSK_USER_PREFIX "%s",
		 access_key);
	secret_mac(salt, secret_key, strlen(secret_key), extracted);
	secret_derive(extracted, name, psk);
	secret_wipe(extracted, sizeof(extracted));
}
