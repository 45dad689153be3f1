/* Builds and parses CAs and certificates with OpenSSL (certificate.h). */

#include "security/certificate.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"

/* The extension with the claims.  An OID below 2.25 is a random UUID, which
 * needs no registration (ITU-T X.667). */
#define CLAIMS_OID "2.25.159379714705174759925643933261785964456"
#define CLAIMS_MAX 65536 /* bytes */
/* The end of the year 9999, which means "never expires" (RFC 5280). */
#define NEVER_MS        UINT64_C(253402300799000)
#define MIN_STRENGTH    112 /* bits of security; RSA needs 2048 for that */
#define PRIVATE_KEY_MAX 16  /* keys in a file */

SCHEMA_STRUCT_DEFINE(claims, CLAIMS)
SCHEMA_MESSAGE_DEFINE(claims)

void certificate_must(bool ok)
{
	if (!ok)
		abort();
}

schema_bytes certificate_zone_copy(msgpack_zone *zone, const void *bytes,
				   size_t len)
{
	void *copy = msgpack_zone_malloc(zone, len + 1);

	certificate_must(copy);
	if (len)
		memcpy(copy, bytes, len);
	return (schema_bytes){ copy, len };
}

/* ---- building certificates ---- */

static X509_NAME *certificate_name(const char *common_name)
{
	X509_NAME *name = X509_NAME_new();

	certificate_must(name &&
			 X509_NAME_add_entry_by_NID(
				 name, NID_commonName, MBSTRING_UTF8,
				 (const uint8_t *)common_name, -1, -1, 0));
	return name;
}

static void certificate_add_standard(X509 *x, int nid, const char *value)
{
	X509_EXTENSION *e = X509V3_EXT_nconf_nid(NULL, NULL, nid, value);

	certificate_must(e && X509_add_ext(x, e, -1));
	X509_EXTENSION_free(e);
}

/* Returns an unsigned certificate.  It sets the public key as raw bytes, since
 * X509_set_pubkey() of OpenSSL 3.0 takes longer than the signature. */
static X509 *certificate_begin(const X509_NAME *subject,
			       const X509_NAME *issuer, uint64_t serial,
			       const uint8_t *public_key,
			       const struct claims *times)
{
	const uint64_t until_ms =
		times->expires_ms && times->expires_ms < NEVER_MS
			? times->expires_ms + 999
			: NEVER_MS;
	uint8_t *raw = OPENSSL_memdup(public_key, CREDENTIAL_PUBLIC_KEY_LEN);
	X509 *x = X509_new();

	certificate_must(
		x && raw && X509_set_version(x, X509_VERSION_3) &&
		ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), serial) &&
		X509_set_subject_name(x, subject) &&
		X509_set_issuer_name(x, issuer) &&
		ASN1_TIME_set(X509_getm_notBefore(x),
			      (time_t)(times->issued_ms / 1000)) &&
		ASN1_TIME_set(X509_getm_notAfter(x),
			      (time_t)(until_ms / 1000)) &&
		X509_PUBKEY_set0_param(X509_get_X509_PUBKEY(x),
				       OBJ_nid2obj(NID_ED25519), V_ASN1_UNDEF,
				       NULL, raw, CREDENTIAL_PUBLIC_KEY_LEN));
	return x;
}

/* Signs and frees `x`.  Returns the length of *der, which the caller frees with
 * OPENSSL_free(), or 0 if the key cannot sign. */
static size_t certificate_finish(X509 *x, EVP_PKEY *key, uint8_t **der)
{
	const bool hashes_itself =
		EVP_PKEY_is_a(key, "ED25519") || EVP_PKEY_is_a(key, "ED448");
	int len = 0;

	*der = NULL;
	if (X509_sign(x, key, hashes_itself ? NULL : EVP_sha256()) > 0)
		len = i2d_X509(x, der);
	X509_free(x);
	ERR_clear_error();
	return len > 0 ? (size_t)len : 0;
}

static ASN1_OBJECT *certificate_claims_oid(void)
{
	ASN1_OBJECT *oid = OBJ_txt2obj(CLAIMS_OID, 1);

	certificate_must(oid);
	return oid;
}

/* The value of an extension must be DER, so the bytes go into an OCTET STRING.
 */
static void certificate_add_claims(X509 *x, const msgpack_sbuffer *encoded)
{
	ASN1_OCTET_STRING *value = ASN1_OCTET_STRING_new();
	ASN1_OBJECT *oid = certificate_claims_oid();
	X509_EXTENSION *e;
	uint8_t *der = NULL;
	int len;

	certificate_must(value &&
			 ASN1_OCTET_STRING_set(value, (uint8_t *)encoded->data,
					       (int)encoded->size));
	len = i2d_ASN1_OCTET_STRING(value, &der);
	certificate_must(len > 0);
	ASN1_STRING_set0(value, der, len);
	e = X509_EXTENSION_create_by_OBJ(NULL, oid, 0, value);
	certificate_must(e && X509_add_ext(x, e, -1));
	X509_EXTENSION_free(e);
	ASN1_OBJECT_free(oid);
	ASN1_OCTET_STRING_free(value);
}

static X509 *certificate_for_process(const struct authority *issuer,
				     const struct claims *claims,
				     const uint8_t *public_key)
{
	char common_name[32];
	X509_NAME *subject;
	uint64_t serial;
	X509 *x;

	snprintf(common_name, sizeof(common_name), "acached %s",
		 principal_role_name(claims->principal.role));
	subject = certificate_name(common_name);
	secret_random(&serial, sizeof(serial));
	x = certificate_begin(subject, issuer->name, serial | 1, public_key,
			      claims);
	X509_NAME_free(subject);
	certificate_add_standard(x, NID_basic_constraints, "critical,CA:FALSE");
	certificate_add_standard(x, NID_key_usage, "critical,digitalSignature");
	return x;
}

int certificate_issue(const struct authority *issuer,
		      const struct claims *claims,
		      const uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN],
		      msgpack_zone *zone, schema_bytes *out, struct err *err)
{
	msgpack_sbuffer encoded;
	msgpack_packer packer;
	uint8_t *der;
	size_t len;
	X509 *x;

	msgpack_sbuffer_init(&encoded);
	msgpack_packer_init(&packer, &encoded, msgpack_sbuffer_write);
	claims_encode(claims, &packer);
	if (encoded.size > CLAIMS_MAX) {
		msgpack_sbuffer_destroy(&encoded);
		return err_set(err, -E2BIG,
			       "the paths and groups of a credential may take "
			       "at most %d bytes",
			       CLAIMS_MAX);
	}
	x = certificate_for_process(issuer, claims, public_key);
	certificate_add_claims(x, &encoded);
	msgpack_sbuffer_destroy(&encoded);
	len = certificate_finish(x, issuer->key, &der);
	if (!len)
		return err_set(err, -EINVAL,
			       "the CA's key cannot sign certificates: use an "
			       "RSA, EC or Ed25519 key");
	*out = certificate_zone_copy(zone, der, len);
	OPENSSL_free(der);
	return 0;
}

/* ---- reading certificates ---- */

X509 *certificate_parse(schema_bytes der)
{
	const uint8_t *at = der.ptr;
	X509 *x = der.len ? d2i_X509(NULL, &at, (long)der.len) : NULL;

	if (x && (at != (const uint8_t *)der.ptr + der.len ||
		  !X509_get0_pubkey(x))) {
		X509_free(x);
		x = NULL;
	}
	ERR_clear_error();
	return x;
}

static bool certificate_claims_are_valid(const struct claims *c)
{
	const uint32_t role = c->principal.role;

	return c->key && role >= PRINCIPAL_ADMIN && role <= PRINCIPAL_USER &&
	       (c->expires_ms || role == PRINCIPAL_ADMIN) &&
	       c->issued_ms <= c->expires_ms && c->expires_ms <= NEVER_MS;
}

bool certificate_claims(const X509 *certificate, msgpack_zone *zone,
			struct claims *out)
{
	ASN1_OBJECT *oid = certificate_claims_oid();
	const int index = X509_get_ext_by_OBJ(certificate, oid, -1);
	ASN1_OCTET_STRING *value, *inner;
	const uint8_t *at;
	schema_bytes copy;

	ASN1_OBJECT_free(oid);
	if (index < 0)
		return false;
	value = X509_EXTENSION_get_data(X509_get_ext(certificate, index));
	at = ASN1_STRING_get0_data(value);
	inner = d2i_ASN1_OCTET_STRING(NULL, &at, ASN1_STRING_length(value));
	if (!inner) {
		ERR_clear_error();
		return false;
	}
	copy = certificate_zone_copy(zone, ASN1_STRING_get0_data(inner),
				     (size_t)ASN1_STRING_length(inner));
	ASN1_OCTET_STRING_free(inner);
	return claims_decode(out, copy.ptr, copy.len, zone, NULL) == 0 &&
	       certificate_claims_are_valid(out);
}

/* ---- authorities ---- */

static uint64_t authority_id_of_key(const uint8_t *public_key, size_t len)
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	uint64_t id;

	certificate_must(
		EVP_Digest(public_key, len, digest, NULL, EVP_sha256(), NULL));
	memcpy(&id, digest, sizeof(id));
	return id ? be64toh(id) : 1;
}

struct authority *authority_derive(const uint8_t key[SECRET_KEY_LEN])
{
	struct authority *a = mem_alloc(sizeof(*a));
	uint8_t seed[SECRET_KEY_LEN], public_key[CREDENTIAL_PUBLIC_KEY_LEN];
	size_t len = sizeof(public_key);
	char common_name[48];
	X509 *x;

	secret_derive(key, "certificate authority", seed);
	a->key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed,
					      sizeof(seed));
	secret_wipe(seed, sizeof(seed));
	certificate_must(a->key &&
			 EVP_PKEY_get_raw_public_key(a->key, public_key, &len));
	a->refs = 1;
	a->id = authority_id_of_key(public_key, len);
	a->derived_from = keyring_key_id(key);
	a->expires_ms = NEVER_MS;
	snprintf(common_name, sizeof(common_name), "acached CA %016" PRIx64,
		 a->derived_from);
	a->name = certificate_name(common_name);
	x = certificate_begin(a->name, a->name, a->id, public_key,
			      &(struct claims){ 0 });
	certificate_add_standard(x, NID_basic_constraints,
				 "critical,CA:TRUE,pathlen:0");
	certificate_add_standard(x, NID_key_usage, "critical,keyCertSign");
	a->der_len = certificate_finish(x, a->key, &a->der);
	certificate_must(a->der_len > 0);
	return a;
}

/* `key` is the certificate's public or private key. */
static struct authority *authority_of_certificate(X509 *x, EVP_PKEY *key)
{
	const ASN1_BIT_STRING *public_key = X509_get0_pubkey_bitstr(x);
	struct authority *a = mem_alloc(sizeof(*a));
	const int len = i2d_X509(x, &a->der);
	struct tm end;

	a->refs = 1;
	a->id = authority_id_of_key(ASN1_STRING_get0_data(public_key),
				    (size_t)ASN1_STRING_length(public_key));
	if (ASN1_TIME_to_tm(X509_get0_notAfter(x), &end) && timegm(&end) > 0)
		a->expires_ms = (uint64_t)timegm(&end) * 1000;
	a->name = X509_NAME_dup(X509_get_subject_name(x));
	a->key = key;
	certificate_must(len > 0 && a->name && EVP_PKEY_up_ref(key));
	a->der_len = (size_t)len;
	return a;
}

struct authority *authority_parse(schema_bytes der)
{
	X509 *x = certificate_parse(der);
	struct authority *a =
		x ? authority_of_certificate(x, X509_get0_pubkey(x)) : NULL;

	X509_free(x);
	return a;
}

struct authority *authority_get(struct authority *a)
{
	atomic_fetch_add(&a->refs, 1);
	return a;
}

void authority_put(struct authority *a)
{
	if (!a || atomic_fetch_sub(&a->refs, 1) != 1)
		return;
	X509_NAME_free(a->name);
	EVP_PKEY_free(a->key);
	OPENSSL_free(a->der);
	free(a);
}

/* Only the key identifies a CA: its renewed certificate may have another name.
 */
bool authority_has_signed(const struct authority *a, X509 *certificate)
{
	const bool has_signed = X509_verify(certificate, a->key) == 1;

	ERR_clear_error();
	return has_signed;
}

struct authority *authorities_find(const struct authorities *list, uint64_t id)
{
	for (unsigned i = 0; i < list->n; i++)
		if (list->at[i]->id == id)
			return list->at[i];
	return NULL;
}

void authorities_clear(struct authorities *list)
{
	while (list->n)
		authority_put(list->at[--list->n]);
}

/* ---- an organisation's own CAs ---- */

struct private_keys {
	unsigned n;
	EVP_PKEY *at[PRIVATE_KEY_MAX];
};

/* Keeps OpenSSL from prompting on the terminal. */
static int authorities_no_password(char *, int, int, void *)
{
	return -1;
}

static int authorities_read_keys(struct private_keys *out, const char *text,
				 struct err *err)
{
	BIO *in = BIO_new_mem_buf(text, -1);
	EVP_PKEY *key;

	certificate_must(in);
	while (out->n < PRIVATE_KEY_MAX &&
	       (key = PEM_read_bio_PrivateKey(in, NULL, authorities_no_password,
					      NULL)))
		out->at[out->n++] = key;
	BIO_free(in);
	if (strstr(text, "ENCRYPTED"))
		return err_set(err, -EINVAL,
			       "cluster.ca-key-file has a passphrase: remove "
			       "it with `openssl pkey`");
	if (!out->n)
		return err_set(err, -EINVAL,
			       "cluster.ca-key-file has no private key in PEM "
			       "format");
	return 0;
}

/* Takes over `a`.  Of two certificates for one key, the longer-lived stays. */
static int authorities_add(struct authorities *list, struct authority *a,
			   struct err *err)
{
	for (unsigned i = 0; i < list->n; i++) {
		struct authority *same = list->at[i];

		if (same->id != a->id)
			continue;
		list->at[i] = a->expires_ms > same->expires_ms ? a : same;
		authority_put(list->at[i] == a ? same : a);
		return 0;
	}
	/* One place is kept for a CA that is still in use after a reload. */
	if (list->n + 1 == CREDENTIAL_AUTHORITIES_MAX) {
		authority_put(a);
		return err_set(err, -E2BIG,
			       "cluster.ca-cert-file has more than %u issuing "
			       "CAs: remove the retired ones",
			       list->n);
	}
	list->at[list->n++] = a;
	return 0;
}

static int authorities_add_own(struct authorities *list, X509 *x, EVP_PKEY *key,
			       struct err *err)
{
	char name[128];

	X509_NAME_oneline(X509_get_subject_name(x), name, sizeof(name));
	if (X509_check_ca(x) == 0)
		return err_set(err, -EINVAL,
			       "the certificate %s in cluster.ca-cert-file is "
			       "not a CA: it needs basicConstraints CA:TRUE "
			       "and the key usage keyCertSign",
			       name);
	if (EVP_PKEY_get_security_bits(key) < MIN_STRENGTH)
		return err_set(err, -EINVAL,
			       "the key of the CA %s is too short: use RSA "
			       "with 2048 bits or more, EC or Ed25519",
			       name);
	return authorities_add(list, authority_of_certificate(x, key), err);
}

/* Skips a certificate whose private key is unknown, such as a root CA's. */
static int authorities_consider(struct authorities *list, X509 *x,
				const struct private_keys *keys,
				const struct keyring *ring, struct err *err)
{
	const EVP_PKEY *public_key = X509_get0_pubkey(x);

	for (unsigned i = 0; public_key && i < keys->n; i++)
		if (EVP_PKEY_eq(public_key, keys->at[i]) == 1)
			return authorities_add_own(list, x, keys->at[i], err);
	for (unsigned i = 0; public_key && i < ring->n; i++) {
		struct authority *derived = authority_derive(ring->keys[i]);

		if (EVP_PKEY_eq(public_key, derived->key) == 1)
			return authorities_add(list, derived, err);
		authority_put(derived);
	}
	return 0;
}

static int authorities_read_certificates(struct authorities *out,
					 const char *text,
					 const struct private_keys *keys,
					 const struct keyring *ring,
					 struct err *err)
{
	BIO *in = BIO_new_mem_buf(text, -1);
	unsigned read = 0, present = 0, own = 0;
	int rv = 0;
	X509 *x;

	certificate_must(in);
	for (; !rv &&
	       (x = PEM_read_bio_X509(in, NULL, authorities_no_password, NULL));
	     read++) {
		rv = authorities_consider(out, x, keys, ring, err);
		X509_free(x);
	}
	BIO_free(in);
	for (; (text = strstr(text, "-----BEGIN CERTIFICATE-----")); text++)
		present++;
	for (unsigned i = 0; i < out->n; i++)
		own += !out->at[i]->derived_from;
	if (!rv && (!read || read < present))
		rv = err_set(err, -EINVAL,
			     "cluster.ca-cert-file has %s certificate in PEM "
			     "format",
			     present ? "a damaged" : "no");
	if (!rv && !own)
		rv = err_set(err, -EINVAL,
			     "the key in cluster.ca-key-file belongs to no "
			     "certificate in cluster.ca-cert-file");
	return rv;
}

int authorities_parse_pem(struct authorities *out, const char *certificates,
			  const char *keys, const struct keyring *ring,
			  struct err *err)
{
	struct private_keys private_keys = { 0 };
	int rv = authorities_read_keys(&private_keys, keys, err);

	out->n = 0;
	if (!rv)
		rv = authorities_read_certificates(out, certificates,
						   &private_keys, ring, err);
	if (rv)
		authorities_clear(out);
	while (private_keys.n)
		EVP_PKEY_free(private_keys.at[--private_keys.n]);
	ERR_clear_error();
	return rv;
}
