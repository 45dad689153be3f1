/*
 * The algorithms that acached takes from OpenSSL.  A host's configuration may
 * disable any of them, as FIPS mode does.  Thread-safe.
 */
#pragma once

#include "base/err.h"

struct evp_md_st;

/* Returns -ENOTSUP if an algorithm is missing.  Call it before any other use of
 * OpenSSL: other code assumes that they fail only for lack of memory. */
int crypto_check(struct err *err) MUST_CHECK;

/* For checksums and ETags, never for security.  So they are available even if
 * the host's configuration disables them.  Do not free the result. */
const struct evp_md_st *crypto_checksum_md5(void);
const struct evp_md_st *crypto_checksum_sha1(void);
