#include "codec/s3_sign.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/params.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/text.h"

enum { HASH_LEN = 32, DAY_LEN = 8 };

struct s3_signer {
	EVP_MD *sha256;
	EVP_MD_CTX *hash;
	EVP_MAC *hmac;
	EVP_MAC_CTX *mac;   /* for the derivation */
	EVP_MAC_CTX *keyed; /* has the derived key */

	/* what `keyed` was derived from; NULL: nothing yet */
	char *secret, *region;
	char day[DAY_LEN];

	struct text canonical, to_sign, names;
};

/* The library fails here for want of memory or of its providers alone. */
static void must(int ok)
{
	if (ok != 1)
		abort();
}

static EVP_MAC_CTX *new_mac(EVP_MAC *hmac)
{
	static char name[] = "SHA256";
	OSSL_PARAM params[] = {
		OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, name,
						 0),
		OSSL_PARAM_construct_end(),
	};
	EVP_MAC_CTX *ctx = EVP_MAC_CTX_new(hmac);

	must(ctx != NULL);
	must(EVP_MAC_CTX_set_params(ctx, params));
	return ctx;
}

struct s3_signer *s3_signer_new(void)
{
	struct s3_signer *s = mem_alloc(sizeof(*s));

	s->sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
	s->hash = EVP_MD_CTX_new();
	s->hmac = EVP_MAC_fetch(NULL, "HMAC", NULL);
	must(s->sha256 && s->hash && s->hmac);
	s->mac = new_mac(s->hmac);
	s->keyed = new_mac(s->hmac);
	return s;
}

static void wipe_str(char *s)
{
	if (s)
		OPENSSL_cleanse(s, strlen(s));
	free(s);
}

void s3_signer_free(struct s3_signer *s)
{
	EVP_MAC_CTX_free(s->mac);
	EVP_MAC_CTX_free(s->keyed);
	EVP_MAC_free(s->hmac);
	EVP_MD_CTX_free(s->hash);
	EVP_MD_free(s->sha256);
	wipe_str(s->secret);
	free(s->region);
	text_close(&s->canonical);
	text_close(&s->to_sign);
	text_close(&s->names);
	free(s);
}

void s3_date(char date[S3_DATE_LEN + 1], time_t now)
{
	struct tm tm;

	gmtime_r(&now, &tm);
	strftime(date, S3_DATE_LEN + 1, "%Y%m%dT%H%M%SZ", &tm);
}

static void hmac(EVP_MAC_CTX *ctx, const unsigned char *key, size_t key_len,
		 const void *data, size_t len, unsigned char out[HASH_LEN])
{
	size_t n;

	must(EVP_MAC_init(ctx, key, key_len, NULL));
	must(EVP_MAC_update(ctx, data, len));
	must(EVP_MAC_final(ctx, out, &n, HASH_LEN));
}

static const char *service_of(const struct s3_scope *scope)
{
	return scope->service ? scope->service : "s3";
}

static void derive(struct s3_signer *s, const struct s3_scope *scope,
		   const char *day)
{
	const char *words[] = { scope->region, service_of(scope),
				"aws4_request" };
	unsigned char key[HASH_LEN];
	char *secret;
	size_t i;

	if (s->secret && strcmp(s->secret, scope->secret_key) == 0 &&
	    strcmp(s->region, scope->region) == 0 &&
	    memcmp(s->day, day, DAY_LEN) == 0)
		return;
	secret = mem_printf("AWS4%s", scope->secret_key);
	hmac(s->mac, (unsigned char *)secret, strlen(secret), day, DAY_LEN,
	     key);
	wipe_str(secret);
	for (i = 0; i < ARRAY_SIZE(words); i++)
		hmac(s->mac, key, HASH_LEN, words[i], strlen(words[i]), key);
	must(EVP_MAC_init(s->keyed, key, HASH_LEN, NULL));
	OPENSSL_cleanse(key, sizeof(key));

	wipe_str(s->secret);
	free(s->region);
	s->secret = mem_str(scope->secret_key);
	s->region = mem_str(scope->region);
	memcpy(s->day, day, DAY_LEN);
}

static void to_hex(char hex[2 * HASH_LEN], const unsigned char bytes[HASH_LEN])
{
	static const char digits[] = "0123456789abcdef";
	size_t i;

	for (i = 0; i < HASH_LEN; i++) {
		hex[2 * i] = digits[bytes[i] >> 4];
		hex[2 * i + 1] = digits[bytes[i] & 15];
	}
}

static void add_hex(struct text *t, const unsigned char bytes[HASH_LEN])
{
	char hex[2 * HASH_LEN];

	to_hex(hex, bytes);
	text_addn(t, hex, sizeof(hex));
}

/* Adds `s` as it must be encoded, however it was. */
static void add_encoded(struct text *t, const char *s, size_t len, bool path)
{
	char stack[512],
		*copy = len <= sizeof(stack) ? stack : mem_strn(s, len);

	memcpy(copy, s, len);
	text_encode(t, copy, text_decode(copy, len, false), path);
	if (copy != stack)
		free(copy);
}

static int compare_params(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* "name=value" with both encoded, and a byte below all others for the =, so
 * that names sort before longer ones. */
static char *one_param(const char *s, size_t len)
{
	const char *equals = memchr(s, '=', len);
	size_t name = equals ? (size_t)(equals - s) : len;
	struct text t = { 0 };

	add_encoded(&t, s, name, false);
	text_addn(&t, "\1", 1);
	if (equals)
		add_encoded(&t, equals + 1, len - name - 1, false);
	return t.at;
}

static void add_query(struct text *t, const char *query)
{
	char *params[S3_SIGNED_MAX];
	size_t i, n = 0, len;

	for (; *query && n < S3_SIGNED_MAX;
	     query += len + (query[len] == '&')) {
		len = strcspn(query, "&");
		if (len)
			params[n++] = one_param(query, len);
	}
	qsort(params, n, sizeof(params[0]), compare_params);
	for (i = 0; i < n; i++) {
		*strchr(params[i], '\1') = '=';
		text_add(t, i ? "&" : "");
		text_add(t, params[i]);
		free(params[i]);
	}
}

static int compare_headers(const void *a, const void *b)
{
	const struct s3_header *const *x = a, *const *y = b;

	return strcasecmp((*x)->name, (*y)->name);
}

static void add_lower(struct text *t, const char *s)
{
	size_t i, start = t->len;

	text_add(t, s);
	for (i = start; i < t->len; i++)
		if (t->at[i] >= 'A' && t->at[i] <= 'Z')
			t->at[i] = (char)(t->at[i] - 'A' + 'a');
}

/* Without spaces at the ends, and one for several. */
static void add_value(struct text *t, const char *s)
{
	static const char spaces[] = " \t\r\n\v\f";
	size_t word;
	bool first = true;

	for (s += strspn(s, spaces); *s; s += strspn(s, spaces)) {
		word = strcspn(s, spaces);
		if (!first)
			text_addn(t, " ", 1);
		text_addn(t, s, word);
		s += word;
		first = false;
	}
}

static void add_headers(struct s3_signer *s, const struct s3_signed_head *r)
{
	const struct s3_header *sorted[S3_SIGNED_MAX];
	struct text *t = &s->canonical;
	size_t i,
		n = r->n_headers < S3_SIGNED_MAX ? r->n_headers : S3_SIGNED_MAX;

	for (i = 0; i < n; i++)
		sorted[i] = &r->headers[i];
	qsort(sorted, n, sizeof(sorted[0]), compare_headers);
	text_clear(&s->names);
	for (i = 0; i < n; i++) {
		text_add(&s->names, i ? ";" : "");
		add_lower(&s->names, sorted[i]->name);
		add_lower(t, sorted[i]->name);
		text_addn(t, ":", 1);
		add_value(t, sorted[i]->value);
		text_addn(t, "\n", 1);
	}
}

static void make_canonical(struct s3_signer *s, const struct s3_signed_head *r)
{
	struct text *t = &s->canonical;

	text_clear(t);
	text_add(t, r->method);
	text_addn(t, "\n", 1);
	add_encoded(t, r->path, strlen(r->path), true);
	text_addn(t, "\n", 1);
	add_query(t, r->query);
	text_addn(t, "\n", 1);
	add_headers(s, r);
	text_addn(t, "\n", 1);
	text_addn(t, s->names.at ? s->names.at : "", s->names.len);
	text_addn(t, "\n", 1);
	text_add(t, r->payload);
}

static void add_scope(struct text *t, const char *day,
		      const struct s3_scope *scope)
{
	text_addn(t, day, DAY_LEN);
	text_addn(t, "/", 1);
	text_add(t, scope->region);
	text_addn(t, "/", 1);
	text_add(t, service_of(scope));
	text_add(t, "/aws4_request");
}

/* Begins the string to sign with the three lines that all kinds have. */
static void begin_to_sign(struct s3_signer *s, const char *algorithm,
			  const struct s3_scope *scope, const char *date)
{
	derive(s, scope, date);
	text_clear(&s->to_sign);
	text_add(&s->to_sign, algorithm);
	text_addn(&s->to_sign, "\n", 1);
	text_add(&s->to_sign, date);
	text_addn(&s->to_sign, "\n", 1);
	add_scope(&s->to_sign, date, scope);
	text_addn(&s->to_sign, "\n", 1);
}

/* Ends it with a digest, and signs it. */
static void end_to_sign(struct s3_signer *s, const unsigned char hash[HASH_LEN],
			char hex[S3_SHA256_HEX + 1])
{
	unsigned char mac[HASH_LEN];
	size_t n;

	add_hex(&s->to_sign, hash);
	must(EVP_MAC_init(s->keyed, NULL, 0, NULL)); /* the same key again */
	must(EVP_MAC_update(s->keyed, (unsigned char *)s->to_sign.at,
			    s->to_sign.len));
	must(EVP_MAC_final(s->keyed, mac, &n, HASH_LEN));
	to_hex(hex, mac);
	hex[S3_SHA256_HEX] = '\0';
}

static void digest(struct s3_signer *s, const void *data, size_t len,
		   unsigned char hash[HASH_LEN])
{
	must(EVP_DigestInit_ex(s->hash, s->sha256, NULL));
	must(EVP_DigestUpdate(s->hash, data, len));
	must(EVP_DigestFinal_ex(s->hash, hash, NULL));
}

void s3_payload(struct s3_signer *s, const void *data, size_t len,
		char hex[S3_SHA256_HEX + 1])
{
	unsigned char hash[HASH_LEN];

	digest(s, data, len, hash);
	to_hex(hex, hash);
	hex[S3_SHA256_HEX] = '\0';
}

void s3_signature(struct s3_signer *s, const struct s3_scope *scope,
		  const struct s3_signed_head *r, char hex[S3_SHA256_HEX + 1])
{
	unsigned char hash[HASH_LEN];

	make_canonical(s, r);
	digest(s, s->canonical.at, s->canonical.len, hash);
	begin_to_sign(s, "AWS4-HMAC-SHA256", scope, r->date);
	end_to_sign(s, hash, hex);
}

void s3_chunk_signature(struct s3_signer *s, const struct s3_scope *scope,
			const struct s3_signed_chunk *c,
			char hex[S3_SHA256_HEX + 1])
{
	begin_to_sign(s,
		      c->trailer ? "AWS4-HMAC-SHA256-TRAILER"
				 : "AWS4-HMAC-SHA256-PAYLOAD",
		      scope, c->date);
	text_add(&s->to_sign, c->previous);
	text_add(&s->to_sign, c->trailer ? "\n" : "\n" S3_EMPTY_SHA256 "\n");
	end_to_sign(s, c->sha256, hex);
}

void s3_sign(struct s3_signer *s, const struct s3_scope *scope,
	     const struct s3_signed_head *r, struct text *out)
{
	char hex[S3_SHA256_HEX + 1];

	s3_signature(s, scope, r, hex);
	text_add(out, "AWS4-HMAC-SHA256 Credential=");
	text_add(out, scope->access_key);
	text_addn(out, "/", 1);
	add_scope(out, r->date, scope);
	text_add(out, ", SignedHeaders=");
	text_addn(out, s->names.at ? s->names.at : "", s->names.len);
	text_add(out, ", Signature=");
	text_add(out, hex);
}
