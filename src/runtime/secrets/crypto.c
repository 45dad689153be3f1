/* Checks that OpenSSL has our algorithms, and finds those for checksums. */
#include "runtime/secrets/crypto.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <pthread.h>

/* ---- checksums ---- */

static pthread_once_t checksums_once = PTHREAD_ONCE_INIT;
static EVP_MD *md5, *sha1;

/* A new library context reads no configuration file, so it has OpenSSL's
 * built-in provider. */
static EVP_MD *crypto_fetch_checksum(const char *name)
{
	static OSSL_LIB_CTX *unconfigured;
	EVP_MD *md = EVP_MD_fetch(NULL, name, "-fips");

	if (!md && !unconfigured)
		unconfigured = OSSL_LIB_CTX_new();
	return md ? md : EVP_MD_fetch(unconfigured, name, "-fips");
}

static void crypto_fetch_checksums(void)
{
	ERR_set_mark();
	md5 = crypto_fetch_checksum("MD5");
	sha1 = crypto_fetch_checksum("SHA1");
	ERR_pop_to_mark();
}

const EVP_MD *crypto_checksum_md5(void)
{
	pthread_once(&checksums_once, crypto_fetch_checksums);
	return md5;
}

const EVP_MD *crypto_checksum_sha1(void)
{
	pthread_once(&checksums_once, crypto_fetch_checksums);
	return sha1;
}

/* ---- the check ---- */

#define DEFINE_HAS(function, type)                            \
	static bool function(const char *name)                \
	{                                                     \
		type *found = type##_fetch(NULL, name, NULL); \
                                                              \
		if (!found)                                   \
			return false;                         \
		type##_free(found);                           \
		return true;                                  \
	}

DEFINE_HAS(crypto_has_digest, EVP_MD)
DEFINE_HAS(crypto_has_mac, EVP_MAC)
DEFINE_HAS(crypto_has_cipher, EVP_CIPHER)
DEFINE_HAS(crypto_has_signature, EVP_SIGNATURE)
DEFINE_HAS(crypto_has_key_exchange, EVP_KEYEXCH)

static bool crypto_has_checksums(const char *)
{
	return crypto_checksum_md5() && crypto_checksum_sha1();
}

static const struct algorithm {
	const char *name;
	bool (*is_provided)(const char *name);
	unsigned use;
	const char *purpose;
} algorithms[] = {
	{ "SHA2-256", crypto_has_digest, CRYPTO_HASHES, "keys" },
	{ "HMAC", crypto_has_mac, CRYPTO_HASHES, "keys" },
	{ "MD5 or SHA1", crypto_has_checksums, CRYPTO_HASHES, "checksums" },
	{ "ED25519", crypto_has_signature, CRYPTO_CERTIFICATES,
	  "certificates" },
	{ "X25519", crypto_has_key_exchange, CRYPTO_TLS, "TLS" },
	{ "AES-128-GCM", crypto_has_cipher, CRYPTO_TLS, "TLS" },
	{ "AES-256-GCM", crypto_has_cipher, CRYPTO_SECRETS, "stored secrets" },
	{ "CMAC", crypto_has_mac, CRYPTO_TICKETS, "tickets" },
	{ "AES-256-CBC", crypto_has_cipher, CRYPTO_TICKETS, "tickets" },
};

int crypto_check(unsigned uses, struct err *err)
{
	const struct algorithm *missing = NULL;

	ERR_set_mark(); /* The queue may belong to libacached's caller. */
	for (size_t i = 0; i < ARRAY_SIZE(algorithms) && !missing; i++)
		if ((algorithms[i].use & uses) &&
		    !algorithms[i].is_provided(algorithms[i].name))
			missing = &algorithms[i];
	ERR_pop_to_mark();
	if (!missing)
		return 0;
	return err_set(
		err, -ENOTSUP,
		"OpenSSL does not provide %s, which acached needs for %s: "
		"FIPS mode or openssl.cnf may have disabled it; set "
		"OPENSSL_CONF to a configuration that allows it",
		missing->name, missing->purpose);
}
