/*
 * The algorithms that acached takes from OpenSSL.  A host's configuration may
 * disable any of them, as FIPS mode does.  Thread-safe.
 */
#pragma once

#include "base/err.h"

struct evp_md_st;

/* What an algorithm is needed for. */
enum {
	CRYPTO_HASHES = 1 << 0,
	CRYPTO_CERTIFICATES = 1 << 1,
	CRYPTO_TLS = 1 << 2,
	CRYPTO_SECRETS = 1 << 3,
	CRYPTO_TICKETS = 1 << 4,
	/* Checked at the start.  A single host can work without the others. */
	CRYPTO_REQUIRED = CRYPTO_HASHES | CRYPTO_CERTIFICATES,
};

/* Returns -ENOTSUP if an algorithm for one of `uses` is missing.  Call it
 * before such a use: other code assumes that OpenSSL fails only for lack of
 * memory. */
int crypto_check(unsigned uses, struct err *err) MUST_CHECK;

/* For checksums and ETags, never for security.  So they are available even if
 * the host's configuration disables them.  Do not free the result. */
const struct evp_md_st *crypto_checksum_md5(void);
const struct evp_md_st *crypto_checksum_sha1(void);
