/*
 * Sets up TLS 1.3 sessions with a credential, and decides whether to accept a
 * peer (credential.h).
 *
 * Each end lists the ids of the keys and CAs that it accepts in a TLS
 * extension, and a holder of the cluster key presents a certificate to match.
 * So two processes connect as long as they have one key and one CA in common,
 * whatever step of a rotation each has reached.  The extension also has the
 * sender's clock, which is used only to explain a refusal.
 *
 * Both ends see the messages of refusals, so none says "this" or "the peer".
 */

#include "security/credential_state.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "runtime/secrets/crypto.h"
#include "runtime/system/clock.h"

#define EXTENSION_TYPE 0xffac /* from the range for private use */
/* A pre-shared key belongs to one hash function, so both suites have it. */
#define CIPHER_SUITES "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"
#define TEXT_MAX      160

struct credential_peer {
	struct principal principal;
	uint64_t key, authority; /* 0 after a handshake by pre-shared key */
	msgpack_zone zone;
};

/* The state of one handshake, which the SSL object owns. */
struct tls_session {
	struct credential *credential;
	bool offers_psk;
	/* The extension: the time in ms since 1970, and then the ids. */
	uint64_t sent[1 + CREDENTIAL_IDS_MAX], received[1 + CREDENTIAL_IDS_MAX];
	size_t n_received;

	/* of a server that was offered a pre-shared key */
	bool psk_was_offered;
	struct credential_peer *psk_peer; /* NULL: the name is unknown */
	struct err psk_refusal;
	char psk_name[CREDENTIAL_PSK_NAME_MAX]; /* the last that was offered */
	credential_psk_watcher watch;           /* or NULL */
	void *watch_owner;
	bool psk_was_declined; /* by `watch` */
};

/* OpenSSL requires one for pre-shared keys if it asks for certificates. */
static const uint8_t session_context[] = "acached";
static int session_index = -1; /* set once, under the lock */

static struct credential_peer *credential_peer_new(void)
{
	struct credential_peer *peer = mem_alloc(sizeof(*peer));

	certificate_must(msgpack_zone_init(&peer->zone, 512));
	return peer;
}

void credential_peer_free(struct credential_peer *peer)
{
	if (!peer)
		return;
	msgpack_zone_destroy(&peer->zone);
	free(peer);
}

const struct principal *credential_peer_principal(
	const struct credential_peer *peer)
{
	return &peer->principal;
}

/* ---- the handshake ---- */

static struct tls_session *tls_session_of(const SSL *ssl)
{
	return SSL_get_ex_data(ssl, session_index);
}

static void tls_session_free(void *, void *session, CRYPTO_EX_DATA *, int, long,
			     void *)
{
	struct tls_session *s = session;

	if (s)
		credential_peer_free(s->psk_peer);
	free(s);
}

static int tls_add_extension(SSL *ssl, unsigned, unsigned, const uint8_t **out,
			     size_t *len, X509 *, size_t, int *, void *)
{
	struct tls_session *s = tls_session_of(ssl);
	struct credential *c = s->credential;
	struct credential_view view;
	size_t n;

	s->sent[0] = clock_wall_ms();
	credential_lock();
	credential_view(c, &c->trust->state.keys, &view);
	n = 1 + credential_view_ids(&view, s->sent + 1);
	credential_unlock();
	for (size_t i = 0; i < n; i++)
		s->sent[i] = htobe64(s->sent[i]);
	*out = (const uint8_t *)s->sent;
	*len = n * sizeof(*s->sent);
	return 1;
}

static int tls_parse_extension(SSL *ssl, unsigned, unsigned, const uint8_t *in,
			       size_t len, X509 *, size_t, int *, void *)
{
	struct tls_session *s = tls_session_of(ssl);
	uint64_t word;

	for (s->n_received = 0;
	     len >= sizeof(word) && s->n_received < ARRAY_SIZE(s->received);
	     in += sizeof(word), len -= sizeof(word)) {
		memcpy(&word, in, sizeof(word));
		s->received[s->n_received++] = be64toh(word);
	}
	return 1;
}

static int tls_choose_certificate(SSL *ssl, void *)
{
	const struct tls_session *s = tls_session_of(ssl);
	struct credential *c = s->credential;
	X509 *certificate;
	int ok = 1;

	credential_lock();
	certificate = credential_certificate(
		c, s->received + 1, s->n_received ? s->n_received - 1 : 0);
	if (certificate)
		ok = SSL_use_cert_and_key(ssl, certificate, c->private_key,
					  NULL, 1);
	credential_unlock();
	return ok;
}

/* credential_verify_peer() verifies the certificate.  OpenSSL still verifies
 * that the peer has its private key. */
static int tls_defer_verification(X509_STORE_CTX *, void *)
{
	return 1;
}

static SSL_SESSION *tls_psk_session(SSL *ssl, const uint8_t *psk)
{
	static const uint8_t aes_128_gcm_sha256[] = { 0x13, 0x01 };
	SSL_SESSION *session = SSL_SESSION_new();

	certificate_must(
		session &&
		SSL_SESSION_set1_master_key(session, psk, SECRET_KEY_LEN) &&
		SSL_SESSION_set_cipher(
			session, SSL_CIPHER_find(ssl, aes_128_gcm_sha256)) &&
		SSL_SESSION_set1_id_context(session, session_context,
					    sizeof(session_context)) &&
		SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION));
	return session;
}

static int tls_offer_psk(SSL *ssl, const EVP_MD *, const uint8_t **name,
			 size_t *name_len, SSL_SESSION **session)
{
	const struct credential *c = tls_session_of(ssl)->credential;

	*name = (const uint8_t *)c->psk_name;
	*name_len = strlen(c->psk_name);
	*session = tls_psk_session(ssl, c->secrets->psk);
	return 1;
}

static bool tls_report_psk(const struct tls_session *s,
			   enum credential_psk_event event)
{
	return !s->watch || s->watch(s->watch_owner, s->psk_name, event);
}

/* A wrong key must count before the next client is served, so this does not
 * wait for the connection to close. */
static void tls_on_progress(const SSL *ssl, int where, int alert)
{
	const struct tls_session *s = tls_session_of(ssl);

	if (where == SSL_CB_WRITE_ALERT && alert >> 8 == SSL3_AL_FATAL &&
	    s->psk_peer)
		tls_report_psk(s, CREDENTIAL_PSK_WRONG);
}

void credential_watch_psk(SSL *ssl, credential_psk_watcher watch, void *owner)
{
	struct tls_session *s = tls_session_of(ssl);

	s->watch = watch;
	s->watch_owner = owner;
	SSL_set_info_callback(ssl, tls_on_progress);
}

/* A client may offer many names.  OpenSSL takes the first that is found. */
static int tls_find_psk(SSL *ssl, const uint8_t *name, size_t name_len,
			SSL_SESSION **session)
{
	struct tls_session *s = tls_session_of(ssl);
	struct credential_peer *peer;
	uint8_t psk[SECRET_KEY_LEN];
	enum credential_psk_kind kind;
	credential_psk_fn find;
	void *owner;

	credential_lock();
	find = s->credential->find_psk;
	owner = s->credential->find_psk_owner;
	credential_unlock();
	*session = NULL;
	s->psk_was_offered = true;
	s->psk_refusal = (struct err){ 0 };
	credential_peer_free(s->psk_peer);
	s->psk_peer = NULL;
	if (!find || !name_len || name_len >= sizeof(s->psk_name) ||
	    memchr(name, '\0', name_len))
		return 1;
	memcpy(s->psk_name, name, name_len);
	s->psk_name[name_len] = '\0';
	peer = credential_peer_new();
	kind = find(owner, s->psk_name, psk, &peer->principal, &peer->zone,
		    &s->psk_refusal);
	s->psk_was_declined = kind != CREDENTIAL_PSK_STRONG &&
			      !tls_report_psk(s, CREDENTIAL_PSK_OFFERED);
	if (s->psk_was_declined) {
		credential_peer_free(peer);
	} else if (kind != CREDENTIAL_PSK_UNKNOWN) {
		*session = tls_psk_session(ssl, psk);
		s->psk_peer = peer;
	} else {
		credential_peer_free(peer);
		tls_report_psk(s, CREDENTIAL_PSK_WRONG);
	}
	secret_wipe(psk, sizeof(psk));
	return !s->psk_was_declined;
}

static SSL_CTX *tls_context_new(void)
{
	SSL_CTX *context;

	/* libacached's threads may still use OpenSSL while a program exits. */
	certificate_must(OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL));
	if (session_index < 0)
		session_index = SSL_get_ex_new_index(0, NULL, NULL, NULL,
						     tls_session_free);
	context = SSL_CTX_new(TLS_method());
	if (session_index < 0 || !context ||
	    !SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) ||
	    !SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) ||
	    !SSL_CTX_set_ciphersuites(context, CIPHER_SUITES) ||
	    !SSL_CTX_set1_groups_list(context, "X25519") ||
	    !SSL_CTX_set1_sigalgs_list(context, "ed25519") ||
	    !SSL_CTX_set_num_tickets(context, 0) ||
	    !SSL_CTX_set_session_id_context(context, session_context,
					    sizeof(session_context)) ||
	    !SSL_CTX_add_custom_ext(
		    context, EXTENSION_TYPE,
		    SSL_EXT_CLIENT_HELLO | SSL_EXT_TLS1_3_ENCRYPTED_EXTENSIONS,
		    tls_add_extension, NULL, NULL, tls_parse_extension, NULL)) {
		SSL_CTX_free(context);
		return NULL;
	}
	SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
	SSL_CTX_clear_options(context, SSL_OP_ENABLE_MIDDLEBOX_COMPAT |
					       SSL_OP_ALLOW_NO_DHE_KEX);
	SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
	SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
	SSL_CTX_set_cert_verify_callback(context, tls_defer_verification, NULL);
	SSL_CTX_set_cert_cb(context, tls_choose_certificate, NULL);
	SSL_CTX_set_psk_find_session_callback(context, tls_find_psk);
	return context;
}

/* Takes the first error from OpenSSL's queue, and empties the queue. */
static const char *tls_take_reason(int *reason)
{
	const unsigned long error = ERR_get_error();
	const char *text = ERR_reason_error_string(error);

	*reason = ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
	ERR_clear_error();
	return text ? text : "no reason was given";
}

int credential_start_tls(struct credential *c, bool server, SSL **out,
			 struct err *err)
{
	struct tls_session *s;
	SSL_CTX *context;
	bool is_ready, offers_psk;
	int reason;

	credential_lock();
	offers_psk = c->kind == CREDENTIAL_PSK && !server;
	is_ready = offers_psk || c->kind == CREDENTIAL_HOLDER ||
		   c->certificates[0].x509;
	if (is_ready && !c->context && !crypto_check(CRYPTO_CERTIFICATES, NULL))
		c->context = tls_context_new();
	context = c->context;
	credential_unlock();
	if (!is_ready)
		return err_set(err, -EAGAIN,
			       "the process has not received its certificate "
			       "from a master yet");
	*out = context ? SSL_new(context) : NULL;
	if (!*out)
		return err_set(err, -EPROTO,
			       "OpenSSL cannot provide TLS 1.3 with Ed25519 "
			       "and X25519: %s",
			       tls_take_reason(&reason));
	s = mem_alloc(sizeof(*s));
	s->credential = c;
	s->offers_psk = offers_psk;
	certificate_must(SSL_set_ex_data(*out, session_index, s));
	if (offers_psk)
		SSL_set_psk_use_session_callback(*out, tls_offer_psk);
	if (server)
		SSL_set_accept_state(*out);
	else
		SSL_set_connect_state(*out);
	return 0;
}

int credential_explain_failure(struct credential *, SSL *ssl, struct err *err)
{
	const struct tls_session *s = tls_session_of(ssl);
	int reason;
	const char *text = tls_take_reason(&reason);

	/* OpenSSL 3.0 answers a wrong key with the first of these alerts, and
	 * later releases with the second. */
	if (reason == SSL_R_BINDER_DOES_NOT_VERIFY ||
	    (s->offers_psk && (reason == SSL_R_SSLV3_ALERT_ILLEGAL_PARAMETER ||
			       reason == SSL_R_TLSV1_ALERT_DECRYPT_ERROR)))
		return err_set(err, -EACCES,
			       "the secret of the token or user is wrong, or "
			       "belongs to another cluster");
	/* OpenSSL sends this alert if tls_find_psk() fails. */
	if (s->psk_was_declined ||
	    (s->offers_psk && reason == SSL_R_TLSV1_ALERT_INTERNAL_ERROR))
		return err_set(err, -EAGAIN,
			       "too many wrong secrets have come from the "
			       "client's address: correct them, and try again");
	return err_set(err, -EPROTO, "the TLS handshake failed: %s", text);
}

/* ---- verifying the peer ---- */

static const char *tls_describe_peer(const struct principal *p,
				     char out[TEXT_MAX])
{
	const int len = p->name.len < 80 ? (int)p->name.len : 80;
	const char *role = p->role == PRINCIPAL_ENROLLING
				   ? (p->user ? "user" : "token")
				   : principal_role_name(p->role);

	snprintf(out, TEXT_MAX, "%s%s%.*s", role, len ? " " : "", len,
		 len ? p->name.ptr : "");
	return out;
}

static const char *tls_describe_time(uint64_t ms, char out[TEXT_MAX])
{
	const time_t seconds = (time_t)(ms / 1000);
	struct tm tm = { 0 };

	gmtime_r(&seconds, &tm);
	strftime(out, TEXT_MAX, "%Y-%m-%d %H:%M:%S UTC", &tm);
	return out;
}

static bool tls_list_has(const schema_u64_array *sorted, uint64_t id)
{
	return id && sorted->n &&
	       bsearch(&id, sorted->at, sorted->n, sizeof(id),
		       credential_compare_ids);
}

/* Requires the lock. */
static int tls_check_revocation(const struct credential *c,
				const struct principal *p, struct err *err)
{
	const struct trust_state *t = &c->trust->state;
	char who[TEXT_MAX];

	if (tls_list_has(&t->revoked, p->identity) ||
	    tls_list_has(&t->revoked, p->token))
		return err_set(err, -EKEYREVOKED,
			       "the credential of %s was revoked: ask an "
			       "administrator for a new token",
			       tls_describe_peer(p, who));
	/* An older trust state cannot know a user who was created since. */
	if (p->user && t->version && t->users_change >= p->users_change &&
	    !tls_list_has(&t->users, p->user))
		return err_set(err, -EKEYREVOKED,
			       "the credential of %s was revoked, because the "
			       "user was removed or has new keys",
			       tls_describe_peer(p, who));
	return 0;
}

/* Requires the lock.  A master knows of every revocation and would renew the
 * certificate, so it has no reason to refuse one within the grace period. */
static uint64_t tls_grace_ms(const struct credential *c)
{
	return c->find_psk || !c->leader_reachable ||
			       clock_now_ms() < c->grace_until_ms
		       ? c->trust->state.grace_ms
		       : 0;
}

static int tls_check_time(const struct tls_session *s,
			  const struct claims *claims, uint64_t grace_ms,
			  struct err *err)
{
	const uint64_t now_ms = clock_wall_ms();
	const uint64_t peer_ms = s->n_received ? s->received[0] : now_ms;
	char who[TEXT_MAX], when[TEXT_MAX];
	uint64_t skew_ms = 0;

	if (!claims->expires_ms)
		return 0;
	if (claims->issued_ms > now_ms + CREDENTIAL_SKEW_MS)
		skew_ms = claims->issued_ms - now_ms;
	else if (now_ms < claims->expires_ms ||
		 now_ms - claims->expires_ms < grace_ms)
		return 0;
	else if (peer_ms < claims->expires_ms &&
		 now_ms - peer_ms > CREDENTIAL_SKEW_MS)
		skew_ms = now_ms - peer_ms;
	tls_describe_peer(&claims->principal, who);
	if (skew_ms)
		return err_set(err, -EKEYREJECTED,
			       "the credential of %s cannot be verified, "
			       "because the hosts' clocks differ by about "
			       "%" PRIu64 " minutes: synchronize them, for "
			       "example with NTP",
			       who, (skew_ms + 30000) / 60000);
	return err_set(err, -EKEYEXPIRED,
		       "the credential of %s expired at %s: its host must "
		       "reach a master to renew it, or join again with a token",
		       who, tls_describe_time(claims->expires_ms, when));
}

static int tls_refuse_foreign(const struct claims *claims, bool is_holder,
			      bool knows_key, struct err *err)
{
	if (!is_holder || claims->expires_ms)
		return err_set(
			err, -EACCES,
			"the credential belongs to another cluster, or its "
			"cluster key or CA was retired: join again with a "
			"token of this cluster");
	if (!knows_key)
		return err_set(err, -EACCES, "the cluster keys do not match");
	return err_set(err, -EACCES,
		       "the CAs do not match: set the same "
		       "cluster.ca-cert-file wherever the cluster key is used");
}

/* Finds the CA that signed the certificate.  The signatures are verified
 * without the lock. */
static int tls_check_issuer(struct credential *c, X509 *certificate,
			    const struct claims *claims,
			    struct credential_peer *peer, struct err *err)
{
	struct credential_view view;
	char when[TEXT_MAX];
	uint64_t expires_ms = 0;
	bool is_holder, knows_key;

	credential_lock();
	credential_view(c, &c->trust->state.keys, &view);
	is_holder = c->kind == CREDENTIAL_HOLDER;
	for (unsigned i = 0; i < view.authorities.n; i++)
		authority_get(view.authorities.at[i]);
	credential_unlock();
	knows_key = credential_id_is_in(view.keys, view.n_keys, claims->key);
	for (unsigned i = 0; i < view.authorities.n && knows_key; i++)
		if (authority_has_signed(view.authorities.at[i], certificate)) {
			peer->authority = view.authorities.at[i]->id;
			expires_ms = view.authorities.at[i]->expires_ms;
			break;
		}
	authorities_clear(&view.authorities);
	if (!peer->authority)
		return tls_refuse_foreign(claims, is_holder, knows_key, err);
	if (expires_ms < clock_wall_ms())
		return err_set(err, -EKEYEXPIRED,
			       "the CA's certificate expired at %s: renew it "
			       "in cluster.ca-cert-file, or correct the clock",
			       tls_describe_time(expires_ms, when));
	peer->key = claims->key;
	return 0;
}

static int tls_verify_certificate(const struct tls_session *s,
				  X509 *certificate,
				  struct credential_peer *peer, struct err *err)
{
	struct credential *c = s->credential;
	struct claims claims;
	uint64_t grace_ms;
	int rv;

	if (!certificate)
		return err_set(err, -EACCES,
			       "no certificate was presented: a cluster key, "
			       "a token or a user's key is required");
	if (!certificate_claims(certificate, &peer->zone, &claims))
		return err_set(err, -EACCES,
			       "the certificate is malformed, or was not "
			       "issued by acached: join again with a token");
	rv = tls_check_issuer(c, certificate, &claims, peer, err);
	if (rv)
		return rv;
	peer->principal = claims.principal;
	credential_lock();
	rv = tls_check_revocation(c, &peer->principal, err);
	grace_ms = tls_grace_ms(c);
	credential_unlock();
	return rv ? rv : tls_check_time(s, &claims, grace_ms, err);
}

/* If the server does not know the name of a pre-shared key, the handshake goes
 * on with its certificate, which proves nothing to that client. */
static int tls_verify_psk(struct tls_session *s, const SSL *ssl,
			  struct credential_peer **out, struct err *err)
{
	if (!SSL_session_reused(ssl) || (!s->offers_psk && !s->psk_peer))
		return err_set(err, -EACCES,
			       "the cluster does not know the token or access "
			       "key: it belongs to another cluster, or was "
			       "removed");
	if (s->psk_refusal.code)
		return err_set(err, s->psk_refusal.code, "%s",
			       s->psk_refusal.msg);
	if (s->offers_psk) {
		*out = credential_peer_new();
		(*out)->principal = principal_admin;
	} else {
		tls_report_psk(s, CREDENTIAL_PSK_PROVED);
		*out = s->psk_peer;
		s->psk_peer = NULL;
	}
	return 0;
}

int credential_verify_peer(struct credential *c, SSL *ssl,
			   struct credential_peer **out, struct err *err)
{
	struct tls_session *s = tls_session_of(ssl);
	struct credential_peer *peer;
	int rv;

	assert(s->credential == c && SSL_is_init_finished(ssl));
	*out = NULL;
	if (s->offers_psk || s->psk_was_offered)
		return tls_verify_psk(s, ssl, out, err);
	peer = credential_peer_new();
	rv = tls_verify_certificate(s, SSL_get0_peer_certificate(ssl), peer,
				    err);
	if (rv)
		credential_peer_free(peer);
	else
		*out = peer;
	return rv;
}

int credential_recheck_peer(struct credential *c,
			    const struct credential_peer *peer, struct err *err)
{
	struct credential_view view;
	int rv;

	credential_lock();
	rv = tls_check_revocation(c, &peer->principal, err);
	credential_view(c, &c->trust->state.keys, &view);
	if (!rv && peer->key &&
	    (!credential_id_is_in(view.keys, view.n_keys, peer->key) ||
	     !authorities_find(&view.authorities, peer->authority)))
		rv = err_set(err, -ECONNRESET,
			     "the cluster key or CA of the connection was "
			     "retired");
	credential_unlock();
	return rv;
}
