/*
 * Certificate authorities, and the X.509 certificates that they issue to
 * processes.  Private to src/security.
 *
 * A process's certificate is signed directly by a trusted CA.  One extension
 * holds its claims, in MessagePack.  Authorities are immutable, and any thread
 * may use them.
 */
#pragma once

#include <openssl/x509.h>
#include <stdatomic.h>

#include "security/credential.h"

/*
 * - `key`: the id of the issuer's cluster key.  It keeps apart two clusters
 *   that share a CA.
 * - `issued_ms`, `expires_ms`: by the issuer's clock.  Both are 0 in the
 *   certificate of a holder of the cluster key, which is valid at any time.
 */
#define CLAIMS(F)          \
	F(u64, key)        \
	F(u64, issued_ms)  \
	F(u64, expires_ms) \
	F(principal, principal)

SCHEMA_STRUCT(claims, CLAIMS)
SCHEMA_MESSAGE(claims)

struct authority {
	atomic_uint refs;
	uint64_t id;           /* a hash of the public key */
	uint64_t derived_from; /* the id of a cluster key, or 0 */
	uint64_t expires_ms;
	X509_NAME *name;
	EVP_PKEY *key; /* private only in a holder of the cluster key */
	uint8_t *der;  /* its certificate */
	size_t der_len;
};

/* Holds one reference to each element. */
struct authorities {
	unsigned n;
	struct authority *at[CREDENTIAL_AUTHORITIES_MAX];
};

/* Aborts unless an OpenSSL call succeeded that fails only without memory. */
void certificate_must(bool ok);

struct authority *authority_derive(const uint8_t key[SECRET_KEY_LEN]);
/* Returns NULL if `der` is not a certificate. */
struct authority *authority_parse(schema_bytes der);
struct authority *authority_get(struct authority *a);
void authority_put(struct authority *a);
bool authority_has_signed(const struct authority *a, X509 *certificate);

/* Reads an organisation's CAs from the text of two PEM files: each certificate
 * that has its private key there, or that is derived from a key in `ring`. */
int authorities_parse_pem(struct authorities *out, const char *certificates,
			  const char *keys, const struct keyring *ring,
			  struct err *err) MUST_CHECK;
/* Returns NULL if there is none with that id. */
struct authority *authorities_find(const struct authorities *list, uint64_t id);
void authorities_clear(struct authorities *list);

/* Returns the certificate in DER, allocated in `zone`.  Fails with -E2BIG if
 * the claims are too long for a TLS handshake. */
int certificate_issue(const struct authority *issuer,
		      const struct claims *claims,
		      const uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN],
		      msgpack_zone *zone, schema_bytes *out,
		      struct err *err) MUST_CHECK;
/* Returns NULL if `der` is not exactly one certificate. */
X509 *certificate_parse(schema_bytes der);
/* Reads the claims into `zone`, without verifying the signature.  Returns false
 * if they are missing or invalid. */
bool certificate_claims(const X509 *certificate, msgpack_zone *zone,
			struct claims *out);

/* Copies bytes into `zone`. */
schema_bytes certificate_zone_copy(msgpack_zone *zone, const void *bytes,
				   size_t len);
