/*
 * Decodes HDFS delegation tokens from their text or binary form.
 *
 * The binary file consists of "HDTS", a zero byte and a count, followed by the
 * alias, identifier, password, kind and service of each token.  Each field is
 * prefixed with its length.  In a URL, a token is the last four of these fields
 * in base64url.
 */
#include "ufs/hdfs/hdfs_token.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/base64.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/secret.h"

#define MAGIC "HDTS" /* The terminating NUL is the format version. */
#define BASE64URL \
	"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_="

enum { MAX_FILE = 256 << 10 };

struct token_bytes {
	const uint8_t *at;
	size_t len;
};

static bool take_bytes(struct token_bytes *in, size_t len,
		       struct token_bytes *out)
{
	if (len > in->len)
		return false;
	*out = (struct token_bytes){ in->at, len };
	in->at += len;
	in->len -= len;
	return true;
}

/* Decodes a variable-length integer.  Values up to 127 are a single byte.  The
 * prefix 0x8f is followed by one byte, 0x8e by two, and so on. */
static bool take_number(struct token_bytes *in, size_t *n)
{
	struct token_bytes b;
	size_t i;

	if (!take_bytes(in, 1, &b))
		return false;
	*n = b.at[0];
	if (*n < 0x80)
		return true;
	if (*n < 0x88 || *n > 0x8f || !take_bytes(in, 0x90 - *n, &b))
		return false;
	for (*n = i = 0; i < b.len; i++)
		*n = *n << 8 | b.at[i];
	return true;
}

static bool take_field(struct token_bytes *in, struct token_bytes *out)
{
	size_t len;

	return take_number(in, &len) && take_bytes(in, len, out);
}

/* A service is HOST:PORT, or ha-hdfs:NAME for a name service. */
static bool is_service_of(struct token_bytes service, const char *host)
{
	char *all = mem_printf(":%.*s:", (int)service.len, service.at);
	char *word = mem_printf(":%s:", host);
	const bool found = strstr(all, word) != NULL;

	free(all);
	free(word);
	return found;
}

static char *token_for_url(struct token_bytes token)
{
	char *text = mem_alloc(token.len / 3 * 4 + 5), *at;

	EVP_EncodeBlock((uint8_t *)text, token.at, (int)token.len);
	text[strcspn(text, "=")] = '\0';
	for (at = text; (at = strpbrk(at, "+/"));)
		*at = *at == '+' ? '-' : '_';
	return text;
}

static char *token_of_binary(struct token_bytes in, const char *host,
			     struct err *err)
{
	struct token_bytes alias, skipped, kind, service, token = { 0 };
	size_t left = 0, found = 0;
	bool whole = take_number(&in, &left);

	while (whole && left--) {
		whole = take_field(&in, &alias) && take_field(&in, &skipped) &&
			take_field(&in, &skipped) && take_field(&in, &kind) &&
			take_field(&in, &service);
		if (!whole || !memmem(kind.at, kind.len, "HDFS", 4))
			continue;
		token.at = alias.at + alias.len;
		token.len = (size_t)(in.at - token.at);
		if (is_service_of(service, host))
			return token_for_url(token);
		found++;
	}
	/* Accept a single token: its service is often an IP address. */
	if (whole && found == 1)
		return token_for_url(token);
	if (whole)
		err_set(err, -EINVAL, "contains no HDFS token for %s", host);
	else
		err_set(err, -EINVAL, "the token data is truncated or damaged");
	return NULL;
}

char *hdfs_token_parse(const void *data, size_t len, const char *host,
		       struct err *err)
{
	struct token_bytes in = { data, len }, magic;
	char *copy, *text, *token = NULL;

	if (take_bytes(&in, sizeof(MAGIC), &magic) &&
	    memcmp(magic.at, MAGIC, sizeof(MAGIC)) == 0)
		return token_of_binary(in, host, err);
	copy = mem_strn(data, len);
	text = textfile_unquote(copy);
	if (text[0] && !text[strspn(text, BASE64URL)])
		token = mem_strn(text, strcspn(text, "="));
	else if (textfile_has_comment(text))
		err_set(err, -EINVAL,
			"the token is followed by what looks like a comment; "
			"remove the comment");
	else
		err_set(err, -EINVAL,
			"expected the urlString of a delegation token, or a "
			"file written by `hdfs fetchdt`");
	secret_wipe(copy, len);
	free(copy);
	return token;
}

char *hdfs_token_read(const char *file, const char *host, struct err *err)
{
	FILE *f = fopen(file, "rbe");
	char *data, *token;
	size_t len;

	if (!f) {
		err_set(err, -EINVAL,
			"%m; every master and worker needs this file");
		return NULL;
	}
	data = mem_alloc(MAX_FILE);
	len = fread(data, 1, MAX_FILE, f);
	fclose(f);
	token = hdfs_token_parse(data, len, host, err);
	secret_wipe(data, len);
	free(data);
	return token;
}

/* The identifier has a version, three names, and the times of issue and end. */
int64_t hdfs_token_end(const char *token)
{
	struct text raw = { 0 };
	const bool decoded = base64_decode(&raw, token, strlen(token));
	struct token_bytes in = { (const uint8_t *)raw.at, raw.len }, id,
			   skipped;
	size_t issued_ms, end_ms = 0;
	const bool whole =
		decoded && take_field(&in, &id) &&
		take_bytes(&id, 1, &skipped) && take_field(&id, &skipped) &&
		take_field(&id, &skipped) && take_field(&id, &skipped) &&
		take_number(&id, &issued_ms) && take_number(&id, &end_ms);

	secret_wipe(raw.at, raw.len);
	text_close(&raw);
	return whole ? (int64_t)(end_ms / 1000) : 0;
}
