/*
 * The wire format and the signature of Hadoop delegation tokens.
 *
 * A token is four length-prefixed fields in URL-safe base64: identifier,
 * password, kind and service.  The password is acached's signature over the
 * identifier and a scope.
 *
 * Clients parse the identifier, so it has the HDFS layout: version 0; the
 * strings owner, renewer and real user; and the numbers issue date, maximum
 * date, sequence number and key ID.  The last two each contain 31 bits of
 * `number`, by which acached identifies the token.
 */
#include "api/webhdfs/auth_token.h"

#include <string.h>

#include "codec/base64.h"

/* Hadoop's variable-length integer: a value up to 127 is a single byte.  A
 * larger one is the byte LONG_NUMBER - n, followed by n bytes. */
#define LONG_NUMBER 0x90

static void add_number(struct text *out, uint64_t number)
{
	uint8_t bytes[9];
	size_t at = sizeof(bytes);

	for (uint64_t rest = number; rest || at == sizeof(bytes); rest >>= 8)
		bytes[--at] = (uint8_t)rest;
	if (number > INT8_MAX) {
		bytes[at - 1] = (uint8_t)(LONG_NUMBER - (sizeof(bytes) - at));
		at--;
	}
	text_addn(out, bytes + at, sizeof(bytes) - at);
}

static void add_field(struct text *out, const void *bytes, size_t len)
{
	add_number(out, len);
	text_addn(out, bytes, len);
}

static void add_identifier(struct text *out, const struct delegation_token *t)
{
	add_number(out, 0);
	add_field(out, t->owner, strlen(t->owner));
	add_field(out, t->renewer, strlen(t->renewer));
	add_field(out, t->real_user, strlen(t->real_user));
	add_number(out, t->issued_ms);
	add_number(out, t->last_ms);
	add_number(out, t->number & INT32_MAX);
	add_number(out, t->number >> 31);
}

void token_add(struct text *out, const struct delegation_token *t,
	       const char *kind, const char *service)
{
	struct text identifier = { 0 }, all = { 0 };

	add_identifier(&identifier, t);
	add_field(&all, identifier.at, identifier.len);
	add_field(&all, t->signature, sizeof(t->signature));
	add_field(&all, kind, strlen(kind));
	add_field(&all, service, strlen(service));
	base64_add(out, all.at, all.len, true);
	text_close(&identifier);
	text_close(&all);
}

/* ---- signatures ---- */

void auth_sign(const uint8_t key[SECRET_KEY_LEN], const char *secret,
	       const void *what, size_t len, uint8_t out[SIGNATURE_LEN])
{
	uint8_t of_user[SECRET_KEY_LEN];

	secret_mac(key, secret, strlen(secret), of_user);
	secret_mac(of_user, what, len, out);
	secret_wipe(of_user, sizeof(of_user));
}

void token_sign(struct delegation_token *t, const uint8_t key[SECRET_KEY_LEN],
		const char *secret, const char *scope)
{
	struct text what = { 0 };

	add_identifier(&what, t);
	text_add(&what, scope);
	auth_sign(key, secret, what.at, what.len, t->signature);
	text_close(&what);
}

bool token_is_signed(const struct delegation_token *t,
		     const uint8_t key[SECRET_KEY_LEN], const char *secret,
		     const char *scope)
{
	struct delegation_token expected = *t;

	token_sign(&expected, key, secret, scope);
	return secret_equal(expected.signature, t->signature, SIGNATURE_LEN);
}

/* ---- parsing ---- */

static bool take_bytes(schema_bytes *in, uint64_t len, schema_bytes *out)
{
	if (len > in->len)
		return false;
	*out = (schema_bytes){ in->ptr, len };
	*in = (schema_bytes){ (const char *)in->ptr + len, in->len - len };
	return true;
}

static bool take_number(schema_bytes *in, uint64_t *number)
{
	schema_bytes b;

	if (!take_bytes(in, 1, &b))
		return false;
	*number = *(const uint8_t *)b.ptr;
	if (*number <= INT8_MAX)
		return true;
	if (*number < LONG_NUMBER - 8 || *number >= LONG_NUMBER ||
	    !take_bytes(in, LONG_NUMBER - *number, &b))
		return false;
	*number = 0;
	for (size_t i = 0; i < b.len; i++)
		*number = *number << 8 | ((const uint8_t *)b.ptr)[i];
	return true;
}

static bool take_field(schema_bytes *in, schema_bytes *out)
{
	uint64_t len;

	return take_number(in, &len) && take_bytes(in, len, out);
}

static bool take_name(schema_bytes *in, char name[USER_NAME_MAX + 1])
{
	schema_bytes b;

	if (!take_field(in, &b) || b.len > USER_NAME_MAX ||
	    memchr(b.ptr, '\0', b.len))
		return false;
	memcpy(name, b.ptr, b.len);
	name[b.len] = '\0';
	return true;
}

static bool take_identifier(schema_bytes in, struct delegation_token *t)
{
	uint64_t version, low, high;

	if (!take_number(&in, &version) || version != 0 ||
	    !take_name(&in, t->owner) || !take_name(&in, t->renewer) ||
	    !take_name(&in, t->real_user) || !take_number(&in, &t->issued_ms) ||
	    !take_number(&in, &t->last_ms) || !take_number(&in, &low) ||
	    !take_number(&in, &high) || low > INT32_MAX || high > INT32_MAX)
		return false;
	t->number = high << 31 | low;
	return in.len == 0;
}

bool token_parse(struct delegation_token *t, const char *url_string)
{
	struct text all = { 0 };
	bool good = base64_decode(&all, url_string, strlen(url_string));
	schema_bytes in = { all.at, all.len }, identifier, password;

	good = good && take_field(&in, &identifier) &&
	       take_identifier(identifier, t) && take_field(&in, &password) &&
	       password.len == SIGNATURE_LEN;
	if (good)
		memcpy(t->signature, password.ptr, SIGNATURE_LEN);
	text_close(&all);
	return good;
}
