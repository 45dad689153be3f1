/*
 * Encodes a JSON Web Token and signs it with an RSA key, using OpenSSL.
 */
#include "ufs/gcs/gcs_jwt.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/text.h"

enum { MAX_SIGNATURE = 1024 }; /* bytes; a signature is as long as its key */

static void add_base64url(struct text *t, const void *bytes, size_t len)
{
	char *plain = mem_alloc(len / 3 * 4 + 5), *at;

	EVP_EncodeBlock((unsigned char *)plain, bytes, (int)len);
	for (at = plain; (at = strpbrk(at, "+/")); at++)
		*at = *at == '+' ? '-' : '_';
	text_addn(t, plain, strcspn(plain, "="));
	free(plain);
}

static bool add_json(struct text *t, const json_t *json)
{
	char *dumped = json_dumps(json, JSON_COMPACT);

	if (!dumped)
		return false;
	add_base64url(t, dumped, strlen(dumped));
	free(dumped);
	return true;
}

/* A key copied from a JSON key file has a literal "\n" for each line break. */
static EVP_PKEY *read_key(const char *pem)
{
	char password[] = ""; /* keeps OpenSSL from prompting on the terminal */
	BIO *bio = BIO_new(BIO_s_secmem());
	const char *end;
	EVP_PKEY *key;

	if (!bio)
		return NULL;
	for (; (end = strstr(pem, "\\n")); pem = end + 2) {
		BIO_write(bio, pem, (int)(end - pem));
		BIO_puts(bio, "\n");
	}
	BIO_puts(bio, pem);
	key = PEM_read_bio_PrivateKey(bio, NULL, NULL, password);
	BIO_free(bio);
	return key;
}

static bool add_signature(struct text *t, const char *pem)
{
	unsigned char signature[MAX_SIGNATURE];
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	size_t len = sizeof(signature);
	EVP_PKEY *key = read_key(pem);
	const bool good =
		context && key && EVP_PKEY_is_a(key, "RSA") &&
		EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key) ==
			1 &&
		EVP_DigestSign(context, signature, &len,
			       (const unsigned char *)t->at, t->len) == 1;

	if (good) {
		text_add(t, ".");
		add_base64url(t, signature, len);
	}
	EVP_PKEY_free(key);
	EVP_MD_CTX_free(context);
	ERR_clear_error(); /* Stale errors would confuse TLS on this thread. */
	return good;
}

char *gcs_jwt_sign(const char *pem, const char *key_id, const json_t *claims)
{
	json_t *head = json_pack("{ssssss*}", "alg", "RS256", "typ", "JWT",
				 "kid", key_id);
	struct text t = { 0 };
	const bool good = add_json(&t, head);

	json_decref(head);
	text_add(&t, ".");
	if (good && add_json(&t, claims) && add_signature(&t, pem))
		return t.at;
	text_close(&t);
	return NULL;
}
