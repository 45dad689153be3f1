/*
 * Implements Azure's Shared Key authorization: builds the canonical string of a
 * request and signs it with HMAC-SHA256.
 */
#include "ufs/azure/azure_sign.h"

#include <ctype.h>
#include <inttypes.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/secrets/crypto.h"
#include "runtime/secrets/secret.h"
#include "ufs/http/http_write.h"

enum { MAX_KEY = 256 }; /* in base64; Azure's have 88 characters */

struct azure_signer {
	char *account;
	EVP_MAC_CTX *mac; /* initialized with the account key */
	struct text text;
};

/* Returns the decoded length, or 0 or less if `key` is not base64. */
static int decode_key(unsigned char bytes[MAX_KEY], const char *key)
{
	const size_t len = strcspn(key, " \r\n"),
		     digits = strcspn(key, "= \r\n");

	if (len > MAX_KEY || len - digits > 2)
		return 0;
	return EVP_DecodeBlock(bytes, (const unsigned char *)key, (int)len) -
	       (int)(len - digits);
}

struct azure_signer *azure_signer_new(const char *account, const char *key)
{
	const char *secondary = strstr(account, "-secondary");
	char digest[] = "SHA256";
	const OSSL_PARAM params[] = {
		OSSL_PARAM_utf8_string(OSSL_MAC_PARAM_DIGEST, digest,
				       sizeof(digest) - 1),
		OSSL_PARAM_END,
	};
	unsigned char bytes[MAX_KEY];
	const int len = decode_key(bytes, key);
	struct azure_signer *s;
	EVP_MAC *hmac;

	if (len <= 0)
		return NULL;
	s = mem_alloc(sizeof(*s));
	/* Requests to a secondary region are signed with the primary's name. */
	s->account = secondary
			     ? mem_strn(account, (size_t)(secondary - account))
			     : mem_str(account);
	hmac = EVP_MAC_fetch(NULL, "HMAC", NULL);
	s->mac = hmac ? EVP_MAC_CTX_new(hmac) : NULL;
	/* OpenSSL fails here only if it lacks memory or its providers. */
	if (!s->mac || !EVP_MAC_init(s->mac, bytes, (size_t)len, params))
		abort();
	EVP_MAC_free(hmac);
	secret_wipe(bytes, sizeof(bytes));
	return s;
}

void azure_signer_free(struct azure_signer *s)
{
	if (!s)
		return;
	EVP_MAC_CTX_free(s->mac);
	text_close(&s->text);
	free(s->account);
	free(s);
}

/* The path is signed as sent.  Each query parameter is signed decoded, on a
 * line of its own, with its name in lowercase. */
static void add_resource(struct text *t, const char *account, const char *url)
{
	const char *at = url_path(url);
	size_t len = strcspn(at, "?"), start, name;

	text_addf(t, "/%s%.*s", account, (int)len, at);
	while (at[len]) {
		at += len + 1;
		len = strcspn(at, "&");
		text_add(t, "\n");
		start = t->len;
		text_addn(t, at, len);
		name = strcspn(at, "=&");
		for (size_t i = 0; i < name; i++)
			t->at[start + i] = (char)tolower((unsigned char)at[i]);
		t->at[start + name] = ':';
		text_cut(t, start + text_decode(t->at + start, len, false));
	}
}

static const char *field_of(const struct http_step *step, const char *name)
{
	const char *value = step ? http_step_field(step, name) : NULL;

	return value ? value : "";
}

/* Azure sorts without regard to case, and puts an underscore first. */
static int rank_of(char c)
{
	return c == '_' ? 1 : tolower((unsigned char)c);
}

static int compare_names(const char *a, const char *b)
{
	while (*a && rank_of(*a) == rank_of(*b)) {
		a++;
		b++;
	}
	return rank_of(*a) - rank_of(*b);
}

/* Adds, in sorted order, the step's headers whose names sort between `from` and
 * `to`, both exclusive. */
static void add_between(struct text *t, const struct http_step *step,
			const char *from, const char *to)
{
	const struct http_field *f, *next;
	size_t at;

	for (; step; from = next->name) {
		next = NULL;
		for (f = step->fields; f < step->fields + step->n_fields; f++)
			if (compare_names(f->name, from) > 0 &&
			    compare_names(f->name, next ? next->name : to) < 0)
				next = f;
		if (!next)
			return;
		at = t->len;
		text_addf(t, "%s:%s\n", next->name, next->value);
		for (; t->at[at] != ':'; at++)
			t->at[at] = (char)tolower((unsigned char)t->at[at]);
	}
}

const char *azure_sign(struct azure_signer *s,
		       const struct azure_signed_request *r)
{
	unsigned char mac[EVP_MAX_MD_SIZE], base64[2 * EVP_MAX_MD_SIZE];
	struct text *t = &s->text;
	size_t len;

	/* The empty lines stand for standard headers that we never send. */
	text_clear(t);
	text_addf(t, "%s\n\n\n", r->method);
	if (r->step && r->step->upload.len)
		text_addf(t, "%" PRIu64, r->step->upload.len);
	text_addf(t, "\n%s\n%s\n\n\n%s\n%s\n\n%s\n",
		  field_of(r->step, "Content-MD5"), r->type ? r->type : "",
		  r->if_match ? r->if_match : "",
		  field_of(r->step, "If-None-Match"), r->range ? r->range : "");
	add_between(t, r->step, "x-ms-", "x-ms-date");
	text_addf(t, "x-ms-date:%s\n%s", r->date,
		  r->range_md5 ? "x-ms-range-get-content-md5:true\n" : "");
	add_between(t, r->step, "x-ms-date", "x-ms-version");
	text_addf(t, "x-ms-version:%s\n", r->version);
	add_resource(t, s->account, r->url);
	if (!EVP_MAC_init(s->mac, NULL, 0, NULL) ||
	    !EVP_MAC_update(s->mac, (const unsigned char *)t->at, t->len) ||
	    !EVP_MAC_final(s->mac, mac, &len, sizeof(mac)))
		abort();
	EVP_EncodeBlock(base64, mac, (int)len);
	text_clear(t);
	text_addf(t, "SharedKey %s:%s", s->account, base64);
	return t->at;
}

bool azure_md5_matches(const char *md5, const void *bytes, size_t len)
{
	unsigned char digest[EVP_MAX_MD_SIZE], base64[2 * EVP_MAX_MD_SIZE];
	unsigned n;

	if (!EVP_Digest(bytes, len, digest, &n, crypto_checksum_md5(), NULL))
		return false;
	EVP_EncodeBlock(base64, digest, (int)n);
	return strcmp(md5, (const char *)base64) == 0;
}
