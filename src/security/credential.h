/*
 * One process's credential: its private key and certificate, and the trust
 * state by which it verifies its peers.
 *
 * A credential changes in place when it is renewed or the trust state changes.
 * All functions are thread-safe.  It must outlive the connections that use it.
 */
#pragma once

#include "security/keyring.h"
#include "wire/messages.h"

#define CREDENTIAL_PUBLIC_KEY_LEN  32
#define CREDENTIAL_PSK_NAME_MAX    160
#define CREDENTIAL_TICKET_KEYS     4
#define CREDENTIAL_AUTHORITIES_MAX 8
#define CREDENTIAL_IDS_MAX (SECRET_KEYS_MAX + CREDENTIAL_AUTHORITIES_MAX)

struct credential;
struct ssl_st; /* SSL, in OpenSSL */

/* For a holder of the cluster key, which issues its own certificate.  The CA
 * files are NULL or empty for the CA that is derived from the key. */
int credential_from_key(struct credential **out,
			const uint8_t key[SECRET_KEY_LEN],
			const char *ca_cert_file, const char *ca_key_file,
			struct err *err) MUST_CHECK;
/* Likewise with all keys of a key file, which credential_reload() follows. */
int credential_from_key_file(struct credential **out, const char *key_file,
			     const char *ca_cert_file, const char *ca_key_file,
			     struct err *err) MUST_CHECK;
/* With a new private key, and no certificate until credential_install(). */
struct credential *credential_new(void);
/* For a client that authenticates by a pre-shared key, only to enroll. */
struct credential *credential_from_psk(const char *name,
				       const uint8_t psk[SECRET_KEY_LEN]);
void credential_free(struct credential *c);

/* The role in the credential's own certificate; 0 while it has none. */
uint32_t credential_role(struct credential *c);
/* Gets the principal in an enrolled process's own certificate, with strings in
 * `zone`.  Returns false while it has none. */
bool credential_own_principal(struct credential *c, msgpack_zone *zone,
			      struct principal *out);
/* Whether it has only a pre-shared key. */
bool credential_is_psk(struct credential *c);

/* Cluster keys and their rotation. */

/* Reads the key file and the CA files again, if there are any.  It blocks.  If
 * they are invalid, it logs that once and changes nothing. */
void credential_reload(struct credential *c);
/* Copies the cluster keys that are not retired.  Returns false for none. */
bool credential_keys(struct credential *c, struct keyring *out);
/* Whether the key with that keyring_key_id() is known, and not retired. */
bool credential_has_key(struct credential *c, uint64_t id);
/* Describes a holder's keys and then its CAs, with strings in `zone`.  Returns
 * their number. */
size_t credential_list_keys(struct credential *c, msgpack_zone *zone,
			    struct key_info items[CREDENTIAL_IDS_MAX]);
/* The result has no name, and points into `buffer`. */
struct key_report credential_report(struct credential *c,
				    uint64_t buffer[CREDENTIAL_IDS_MAX]);

/* Enrolling. */

void credential_public_key(struct credential *c,
			   uint8_t out[CREDENTIAL_PUBLIC_KEY_LEN]);
/* Takes the certificate and the trust state.  If the clock differs from the
 * master's, a first certificate is refused, and a renewal logs a warning. */
int credential_install(struct credential *c, const struct enroll_reply *reply,
		       struct err *err) MUST_CHECK;
/* The time until the certificate should be renewed: 0 if that is overdue or
 * there is none, and UINT64_MAX for a holder of the cluster key.  It drops to 0
 * when the trust state activates another key or CA. */
uint64_t credential_renew_in_ms(struct credential *c);
/* Serializes the private key, the certificate and the trust state, for a state
 * directory; of a holder of the cluster key, only the trust state.  Wipe and
 * free the result. */
void *credential_export(struct credential *c, size_t *len);
int credential_import(struct credential *c, const void *bytes, size_t len,
		      struct err *err) MUST_CHECK;

/* Issuing, for a holder of the cluster key.  Results are allocated in `zone`.
 */

int credential_issue(struct credential *c, const struct principal *p,
		     schema_bytes public_key, uint64_t life_ms,
		     msgpack_zone *zone, schema_bytes_array *chain,
		     struct err *err) MUST_CHECK;
/* Fills `authorities` and `ticket_keys`, and completes `keys`, which must be
 * zero or as the journal has it. */
void credential_describe_trust(struct credential *c, msgpack_zone *zone,
			       struct trust_state *out);

enum credential_psk_kind {
	CREDENTIAL_PSK_UNKNOWN,
	CREDENTIAL_PSK_WEAK,
	CREDENTIAL_PSK_STRONG, /* it cannot be guessed */
};

/* Makes a master accept pre-shared keys.  `find` runs on the connection's loop.
 * For a known name it sets `psk`, and the enrolling principal `p`, with strings
 * in `zone`.  It also sets `refusal` if the peer must be refused once it has
 * proved the key. */
typedef enum credential_psk_kind (*credential_psk_fn)(
	void *owner, const char *name, uint8_t psk[SECRET_KEY_LEN],
	struct principal *p, msgpack_zone *zone, struct err *refusal);
void credential_accept_psk(struct credential *c, credential_psk_fn find,
			   void *owner);

/* The trust state. */

void credential_set_trust(struct credential *c, const struct trust_state *t);
uint64_t credential_trust_version(struct credential *c); /* 0: none yet */
/* Expired certificates get their grace period while this is false, and for 30 s
 * after an outage.  A master (credential_accept_psk()) always grants it. */
void credential_set_leader_reachable(struct credential *c, bool reachable);
/* Copies the ticket keys, the one for new tickets first.  Returns how many. */
size_t credential_ticket_keys(
	struct credential *c,
	uint8_t out[CREDENTIAL_TICKET_KEYS][SECRET_KEY_LEN]);
/* Increases whenever a peer that was accepted may no longer be, and whenever
 * the ticket keys change.  Costs one atomic load. */
uint64_t credential_generation(struct credential *c);

/* Connections, for rpc/. */

/* An authenticated peer. */
struct credential_peer;

/* Makes a TLS 1.3 session that has no BIO yet.  Fails with -EAGAIN while the
 * credential has no certificate. */
int credential_start_tls(struct credential *c, bool server, struct ssl_st **out,
			 struct err *err) MUST_CHECK;

enum credential_psk_event {
	CREDENTIAL_PSK_OFFERED, /* not reported for a strong key */
	CREDENTIAL_PSK_WRONG,   /* the name is unknown, or the key differs */
	CREDENTIAL_PSK_PROVED,
};

/* Lets a server follow the pre-shared keys that a client tries, from inside the
 * handshake.  If `watch` returns false for CREDENTIAL_PSK_OFFERED, the key is
 * not checked, and the handshake fails with -EAGAIN at both ends. */
typedef bool (*credential_psk_watcher)(void *owner, const char *name,
				       enum credential_psk_event event);
void credential_watch_psk(struct ssl_st *ssl, credential_psk_watcher watch,
			  void *owner);
/* Verifies the peer after the TLS handshake, which itself accepts any
 * certificate so that the peer can be told why it is refused.  No application
 * data may be sent or used before this succeeds, except that refusal.
 * Refuses with -EKEYREVOKED, -EKEYEXPIRED, -EKEYREJECTED for a skewed clock, or
 * -EACCES for a foreign or malformed credential. */
int credential_verify_peer(struct credential *c, struct ssl_st *ssl,
			   struct credential_peer **out,
			   struct err *err) MUST_CHECK;
/* Explains why a TLS handshake has failed. */
int credential_explain_failure(struct credential *c, struct ssl_st *ssl,
			       struct err *err);
/* Whether the peer is still allowed.  Call it when the generation changes.
 * Expiry does not end a connection.  -ECONNRESET is no refusal: the key or CA
 * that it used was retired, and a new connection may succeed. */
int credential_recheck_peer(struct credential *c,
			    const struct credential_peer *peer,
			    struct err *err) MUST_CHECK;
/* Valid as long as the peer. */
const struct principal *credential_peer_principal(
	const struct credential_peer *peer);
void credential_peer_free(struct credential_peer *peer);
