/* The state of a credential.  Private to src/security/credential*.c. */
#pragma once

#include <openssl/ssl.h>

#include "security/certificate.h"

/* Clocks that differ by more than this are reported as skewed. */
#define CREDENTIAL_SKEW_MS (UINT64_C(5) * 60 * 1000)

enum credential_kind {
	CREDENTIAL_HOLDER,   /* has the cluster key, and certifies itself */
	CREDENTIAL_ENROLLED, /* gets its certificate from a master */
	CREDENTIAL_PSK,      /* has a token or a user's secret, to enroll */
};

/* A certificate for this process's private key. */
struct own_certificate {
	X509 *x509; /* NULL: none */
	uint64_t key, authority;
	uint32_t role;
};

/* A decoded copy of a trust state, with `revoked` and `users` sorted. */
struct trust_copy {
	struct trust_state state;
	msgpack_sbuffer encoded;
	msgpack_zone zone;
};

/* The keys and CAs that are in force, which excludes the retired ones. */
struct credential_view {
	uint64_t key, authority; /* the active ones; 0: none */
	unsigned n_keys;
	uint64_t keys[SECRET_KEYS_MAX];
	struct authorities authorities; /* without references of its own */
};

/* These are kept out of core dumps.  LeakSanitizer does not scan such memory,
 * so it must not hold pointers. */
struct credential_secrets {
	uint8_t psk[SECRET_KEY_LEN];
	struct keyring ring; /* of a holder; protected by credential_lock() */
};

struct credential {
	atomic_uint_least64_t generation;

	/* These do not change. */
	char *key_file, *ca_cert_file, *ca_key_file; /* or NULL */
	char psk_name[CREDENTIAL_PSK_NAME_MAX];
	struct credential_secrets *secrets;

	/* The rest is protected by credential_lock(). */
	enum credential_kind kind;
	EVP_PKEY *private_key; /* made on first use */
	SSL_CTX *context;      /* likewise */
	struct trust_copy *trust;
	bool leader_reachable;
	bool leader_was_lost;
	uint64_t grace_until_ms; /* by clock_now_ms() */
	credential_psk_fn find_psk;
	void *find_psk_owner;

	/* A holder's are from its files, or derived on first use.  An enrolled
	 * process's are from the trust state. */
	struct authorities authorities;
	/* An enrolled process has only the first.  A holder issues them as its
	 * peers need them. */
	struct own_certificate certificates[4];

	/* of a holder */
	uint64_t key_ids[SECRET_KEYS_MAX]; /* set by credential_view() */
	uint8_t files_digest[SECRET_KEY_LEN];
	struct err reload_error; /* logged only when it changes */

	/* of an enrolled process: when to renew, by each of its own clocks */
	uint64_t renew_wall_ms, renew_uptime_ms;
};

/* One lock protects all credentials, and is held across fork(). */
void credential_lock(void);
void credential_unlock(void);

struct credential *credential_new_holder(void);
/* For qsort() and bsearch(). */
int credential_compare_ids(const void *a, const void *b);
bool credential_id_is_in(const uint64_t *ids, size_t n, uint64_t id);
struct trust_copy *trust_copy_new(const struct trust_state *state);
void trust_copy_free(struct trust_copy *t);

/* These require the lock. */

EVP_PKEY *credential_private_key(struct credential *c);
/* Writes CREDENTIAL_PUBLIC_KEY_LEN bytes. */
void credential_raw_public_key(struct credential *c, uint8_t *out);
void credential_drop_certificates(struct credential *c);
/* Copies `t`, unless the credential has that version already. */
void credential_take_trust(struct credential *c, const struct trust_state *t);
/* Copies the cluster keys that `state` has not retired. */
void credential_keys_locked(struct credential *c,
			    const struct key_rotation *state,
			    struct keyring *out);
/* The result is valid until the lock is released. */
void credential_view(struct credential *c, const struct key_rotation *state,
		     struct credential_view *out);
/* Lists the ids of its keys and CAs, the preferred ones first. */
size_t credential_view_ids(const struct credential_view *view,
			   uint64_t out[CREDENTIAL_IDS_MAX]);
/* Replaces a holder's keys and CAs, and takes over `authorities`. */
void credential_replace_keys(struct credential *c, const struct keyring *ring,
			     struct authorities *authorities);
/* Returns the certificate to present to a peer that accepts the keys and CAs
 * `wanted`, the preferred ones first; NULL if there is none. */
X509 *credential_certificate(struct credential *c, const uint64_t *wanted,
			     size_t n_wanted);
