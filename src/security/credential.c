/*
 * Keeps a process's certificates and trust state, and issues certificates to
 * other processes (credential.h).
 *
 * A holder of the cluster key does no cryptography until it needs a certificate
 * or a key's id, because most commands only use a Unix socket.
 */

#include "security/credential_state.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/core_dump.h"
#include "runtime/lock.h"

#define LOG_MODULE "rpc"
#include "runtime/log.h"

/* After an outage, peers get this long to renew their expired certificates. */
#define GRACE_AFTER_OUTAGE_MS 30000
#define LIFE_MAX_MS           (UINT64_C(100) * 366 * 24 * 3600 * 1000)

/* The result of credential_export(), which is followed by its CRC32C.  A holder
 * of the cluster key stores only `trust`, an encoded trust_reply. */
#define STORED_CREDENTIAL(F)  \
	F(bytes, trust)       \
	F(bytes, private_key) \
	F(bytes, certificate) \
	F(u64, authority)     \
	F(u64, renew_wall_ms)

SCHEMA_STRUCT(stored_credential, STORED_CREDENTIAL)
SCHEMA_MESSAGE(stored_credential)
SCHEMA_STRUCT_DEFINE(stored_credential, STORED_CREDENTIAL)
SCHEMA_MESSAGE_DEFINE(stored_credential)

static struct mutex lock = { PTHREAD_MUTEX_INITIALIZER };

void credential_lock(void)
{
	mutex_lock(&lock);
}

void credential_unlock(void)
{
	mutex_unlock(&lock);
}

/* Handlers that are registered first run last before a fork.  This one must
 * follow libacached's, which waits for threads that may need the lock. */
__attribute__((constructor)) static void credential_prepare_for_fork(void)
{
	lock_must(pthread_atfork(credential_lock, credential_unlock,
				 credential_unlock));
}

uint64_t credential_uptime_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

bool credential_id_is_in(const uint64_t *ids, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

/* ---- copies of the trust state ---- */

int credential_compare_ids(const void *a, const void *b)
{
	const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

static void trust_copy_sort(const schema_u64_array *ids)
{
	if (ids->n)
		qsort((void *)(uintptr_t)ids->at, ids->n, sizeof(*ids->at),
		      credential_compare_ids);
}

static struct trust_copy *trust_copy_new(const struct trust_state *state)
{
	struct trust_copy *t = mem_alloc(sizeof(*t));
	struct trust_reply reply = { .trust = *state };
	msgpack_packer packer;

	msgpack_packer_init(&packer, &t->encoded, msgpack_sbuffer_write);
	trust_reply_encode(&reply, &packer);
	certificate_must(msgpack_zone_init(&t->zone, 1024) &&
			 trust_reply_decode(&reply, t->encoded.data,
					    t->encoded.size, &t->zone,
					    NULL) == 0);
	t->state = reply.trust;
	trust_copy_sort(&t->state.revoked);
	trust_copy_sort(&t->state.users);
	return t;
}

static void trust_copy_free(struct trust_copy *t)
{
	secret_wipe(t->encoded.data, t->encoded.size);
	msgpack_sbuffer_destroy(&t->encoded);
	msgpack_zone_destroy(&t->zone);
	free(t);
}

/* ---- life cycle ---- */

static struct credential *credential_of_kind(enum credential_kind kind)
{
	struct credential *c = mem_alloc(sizeof(*c));

	c->secrets = core_dump_secret_new(sizeof(*c->secrets));
	c->kind = kind;
	c->generation = 1;
	c->trust = trust_copy_new(&(struct trust_state){ 0 });
	return c;
}

struct credential *credential_new_holder(void)
{
	return credential_of_kind(CREDENTIAL_HOLDER);
}

struct credential *credential_new(void)
{
	return credential_of_kind(CREDENTIAL_ENROLLED);
}

struct credential *credential_from_psk(const char *name,
				       const uint8_t psk[SECRET_KEY_LEN])
{
	struct credential *c = credential_of_kind(CREDENTIAL_PSK);

	snprintf(c->psk_name, sizeof(c->psk_name), "%s", name);
	memcpy(c->secrets->psk, psk, sizeof(c->secrets->psk));
	return c;
}

static void credential_drop_certificates(struct credential *c)
{
	for (size_t i = 0; i < ARRAY_SIZE(c->certificates); i++) {
		X509_free(c->certificates[i].x509);
		c->certificates[i] = (struct own_certificate){ 0 };
	}
}

void credential_free(struct credential *c)
{
	if (!c)
		return;
	credential_drop_certificates(c);
	authorities_clear(&c->authorities);
	trust_copy_free(c->trust);
	EVP_PKEY_free(c->private_key);
	SSL_CTX_free(c->context);
	free(c->key_file);
	free(c->ca_cert_file);
	free(c->ca_key_file);
	core_dump_secret_free(c->secrets, sizeof(*c->secrets));
	free(c);
}

EVP_PKEY *credential_private_key(struct credential *c)
{
	uint8_t seed[SECRET_KEY_LEN];

	if (c->private_key)
		return c->private_key;
	secret_random(seed, sizeof(seed));
	c->private_key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL,
						      seed, sizeof(seed));
	secret_wipe(seed, sizeof(seed));
	certificate_must(c->private_key);
	return c->private_key;
}

static void credential_raw_public_key(struct credential *c, uint8_t *out)
{
	size_t len = CREDENTIAL_PUBLIC_KEY_LEN;

	certificate_must(EVP_PKEY_get_raw_public_key(credential_private_key(c),
						     out, &len));
}

void credential_public_key(struct credential *c,
			   uint8_t out[CREDENTIAL_PUBLIC_KEY_LEN])
{
	credential_lock();
	credential_raw_public_key(c, out);
	credential_unlock();
}

/* ---- keys and CAs ---- */

void credential_replace_keys(struct credential *c, const struct keyring *ring,
			     struct authorities *authorities)
{
	c->secrets->ring = *ring;
	memset(c->key_ids, 0, sizeof(c->key_ids));
	authorities_clear(&c->authorities);
	c->authorities = *authorities;
	authorities->n = 0;
	credential_drop_certificates(c);
	c->generation++;
}

static bool key_rotation_has_retired(const struct key_rotation *state,
				     uint64_t id)
{
	return credential_id_is_in(state->retired.at, state->retired.n, id);
}

static void credential_derive_lazily(struct credential *c)
{
	if (c->kind != CREDENTIAL_HOLDER || c->key_ids[0])
		return;
	for (unsigned i = 0; i < c->secrets->ring.n; i++) {
		c->key_ids[i] = keyring_key_id(c->secrets->ring.keys[i]);
		if (!c->ca_cert_file)
			c->authorities.at[c->authorities.n++] =
				authority_derive(c->secrets->ring.keys[i]);
	}
}

/* Until a rotation names the active key and CA, and in a process that lacks
 * those, the oldest ones are active. */
void credential_view(struct credential *c, const struct key_rotation *state,
		     struct credential_view *out)
{
	const schema_u64_array keys =
		c->kind == CREDENTIAL_HOLDER
			? (schema_u64_array){ c->key_ids, c->secrets->ring.n }
			: state->keys;

	credential_derive_lazily(c);
	*out = (struct credential_view){ 0 };
	for (size_t i = 0; i < keys.n && out->n_keys < SECRET_KEYS_MAX; i++) {
		if (key_rotation_has_retired(state, keys.at[i]))
			continue;
		out->keys[out->n_keys++] = keys.at[i];
		if (!out->key || keys.at[i] == state->key)
			out->key = keys.at[i];
	}
	for (unsigned i = 0; i < c->authorities.n; i++) {
		struct authority *a = c->authorities.at[i];

		if (key_rotation_has_retired(state, a->id) ||
		    key_rotation_has_retired(state, a->derived_from))
			continue;
		out->authorities.at[out->authorities.n++] = a;
		if (!out->authority || a->id == state->authority)
			out->authority = a->id;
	}
}

static void credential_keys_locked(struct credential *c,
				   const struct key_rotation *state,
				   struct keyring *out)
{
	const bool has_rotated = state->key || state->retired.n;

	keyring_init(out, NULL);
	if (has_rotated)
		credential_derive_lazily(c);
	for (unsigned i = 0; i < c->secrets->ring.n; i++) {
		if (has_rotated &&
		    key_rotation_has_retired(state, c->key_ids[i]))
			continue;
		if (has_rotated && c->key_ids[i] == state->key)
			out->active = out->n;
		memcpy(out->keys[out->n++], c->secrets->ring.keys[i],
		       SECRET_KEY_LEN);
	}
}

bool credential_keys(struct credential *c, struct keyring *out)
{
	credential_lock();
	credential_keys_locked(c, &c->trust->state.keys, out);
	credential_unlock();
	return out->n > 0;
}

bool credential_has_key(struct credential *c, uint64_t id)
{
	struct credential_view view;

	credential_lock();
	credential_view(c, &c->trust->state.keys, &view);
	credential_unlock();
	return credential_id_is_in(view.keys, view.n_keys, id);
}

struct key_report credential_report(struct credential *c,
				    uint64_t buffer[CREDENTIAL_IDS_MAX])
{
	struct key_report report = { .accepted.at = buffer };
	struct credential_view view;

	credential_lock();
	credential_view(c, &c->trust->state.keys, &view);
	report.accepted.n = credential_view_ids(&view, buffer);
	report.enrolled = c->kind != CREDENTIAL_HOLDER;
	report.key = report.enrolled ? c->certificates[0].key : view.key;
	report.authority =
		report.enrolled ? c->certificates[0].authority : view.authority;
	credential_unlock();
	return report;
}

size_t credential_view_ids(const struct credential_view *view,
			   uint64_t out[CREDENTIAL_IDS_MAX])
{
	size_t n = 0;

	if (view->key)
		out[n++] = view->key;
	if (view->authority)
		out[n++] = view->authority;
	for (unsigned i = view->n_keys; i-- > 0;)
		if (view->keys[i] != view->key)
			out[n++] = view->keys[i];
	for (unsigned i = view->authorities.n; i-- > 0;)
		if (view->authorities.at[i]->id != view->authority)
			out[n++] = view->authorities.at[i]->id;
	return n;
}

/* ---- issuing ---- */

static X509 *credential_certify_self(struct credential *c, uint64_t key,
				     const struct authority *issuer)
{
	const struct claims claims = { .key = key,
				       .principal = principal_admin };
	struct own_certificate *own = c->certificates;
	uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN];
	msgpack_zone zone;
	schema_bytes der;

	for (; own < c->certificates + ARRAY_SIZE(c->certificates) && own->x509;
	     own++)
		if (own->key == key && own->authority == issuer->id)
			return own->x509;
	if (own == c->certificates + ARRAY_SIZE(c->certificates)) {
		credential_drop_certificates(c);
		own = c->certificates;
	}
	credential_raw_public_key(c, public_key);
	certificate_must(msgpack_zone_init(&zone, 2048));
	if (!certificate_issue(issuer, &claims, public_key, &zone, &der, NULL))
		*own = (struct own_certificate){ certificate_parse(der), key,
						 issuer->id, PRINCIPAL_ADMIN };
	msgpack_zone_destroy(&zone);
	return own->x509;
}

/* Without a match, a holder presents its active key and CA, or else its newest.
 * The peer can then say why it refuses them. */
X509 *credential_certificate(struct credential *c, const uint64_t *wanted,
			     size_t n_wanted)
{
	const struct authority *issuer = NULL;
	struct credential_view view;
	uint64_t key = 0;

	if (c->kind != CREDENTIAL_HOLDER)
		return c->certificates[0].x509;
	credential_view(c, &c->trust->state.keys, &view);
	for (size_t i = 0; i < n_wanted; i++) {
		if (!key &&
		    credential_id_is_in(view.keys, view.n_keys, wanted[i]))
			key = wanted[i];
		if (!issuer)
			issuer = authorities_find(&view.authorities, wanted[i]);
	}
	if (!key)
		key = view.key ? view.key : c->key_ids[c->secrets->ring.n - 1];
	if (!issuer)
		issuer = authorities_find(&view.authorities, view.authority);
	if (!issuer)
		issuer = c->authorities.at[c->authorities.n - 1];
	return credential_certify_self(c, key, issuer);
}

int credential_issue(struct credential *c, const struct principal *p,
		     schema_bytes public_key, uint64_t life_ms,
		     msgpack_zone *zone, schema_bytes_array *chain,
		     struct err *err)
{
	struct claims claims = { .issued_ms = certificate_now_ms(),
				 .principal = *p };
	schema_bytes *items = msgpack_zone_malloc(zone, 2 * sizeof(*items));
	struct authority *issuer = NULL;
	struct credential_view view;
	int rv;

	certificate_must(items);
	if (public_key.len != CREDENTIAL_PUBLIC_KEY_LEN)
		return err_set(err, -EINVAL,
			       "the public key has %zu bytes, but an Ed25519 "
			       "key has %d",
			       public_key.len, CREDENTIAL_PUBLIC_KEY_LEN);
	credential_lock();
	credential_view(c, &c->trust->state.keys, &view);
	if (c->kind == CREDENTIAL_HOLDER && view.key && view.authority)
		issuer = authority_get(
			authorities_find(&view.authorities, view.authority));
	credential_unlock();
	if (!issuer)
		return err_set(err, -ENOKEY,
			       "issuing a credential needs the current cluster "
			       "key and CA");
	claims.key = view.key;
	claims.expires_ms = claims.issued_ms +
			    (life_ms < LIFE_MAX_MS ? life_ms : LIFE_MAX_MS);
	rv = certificate_issue(issuer, &claims, public_key.ptr, zone, &items[0],
			       err);
	items[1] = certificate_zone_copy(zone, issuer->der, issuer->der_len);
	authority_put(issuer);
	*chain = (schema_bytes_array){ items, rv ? 0 : 2 };
	return rv;
}

/* ---- the trust state ---- */

static size_t credential_derive_ticket_keys(struct credential *c,
					    const struct key_rotation *state,
					    uint8_t (*out)[SECRET_KEY_LEN])
{
	struct keyring ring;
	size_t n;

	_Static_assert(CREDENTIAL_TICKET_KEYS >= SECRET_KEYS_MAX,
		       "each cluster key has a ticket key");
	credential_keys_locked(c, state, &ring);
	for (n = 0; n < ring.n; n++)
		secret_derive(ring.keys[(ring.active + n) % ring.n], "tickets",
			      out[n]);
	keyring_wipe(&ring);
	return n;
}

void credential_describe_trust(struct credential *c, msgpack_zone *zone,
			       struct trust_state *out)
{
	schema_bytes *items = msgpack_zone_malloc(
		zone, (CREDENTIAL_AUTHORITIES_MAX + CREDENTIAL_TICKET_KEYS) *
			      sizeof(*items));
	uint8_t ticket_keys[CREDENTIAL_TICKET_KEYS][SECRET_KEY_LEN];
	struct credential_view view;
	size_t n;

	certificate_must(items);
	credential_lock();
	/* Until the first rotation, reordering a file changes nothing. */
	if (!out->keys.key && !out->keys.authority) {
		out->keys.key = c->trust->state.keys.key;
		out->keys.authority = c->trust->state.keys.authority;
	}
	credential_view(c, &out->keys, &view);
	out->authorities = (schema_bytes_array){ items, view.authorities.n };
	for (unsigned i = 0; i < view.authorities.n; i++)
		*items++ =
			certificate_zone_copy(zone, view.authorities.at[i]->der,
					      view.authorities.at[i]->der_len);
	n = credential_derive_ticket_keys(c, &out->keys, ticket_keys);
	credential_unlock();
	out->ticket_keys = (schema_bytes_array){ items, n };
	for (size_t i = 0; i < n; i++)
		items[i] = certificate_zone_copy(zone, ticket_keys[i],
						 SECRET_KEY_LEN);
	secret_wipe(ticket_keys, sizeof(ticket_keys));
	out->keys.key = view.key;
	out->keys.authority = view.authority;
	out->keys.keys = (schema_u64_array){
		certificate_zone_copy(zone, view.keys, sizeof(view.keys)).ptr,
		view.n_keys
	};
}

/* Parsing a certificate is slow, so the CAs that are known already are kept. */
static void credential_take_authorities(struct credential *c,
					const schema_bytes_array *ders)
{
	struct authorities fresh = { 0 };

	for (size_t i = 0; i < ders->n && fresh.n < ARRAY_SIZE(fresh.at); i++) {
		const schema_bytes der = ders->at[i];
		struct authority *a = NULL;

		for (unsigned k = 0; k < c->authorities.n && !a; k++)
			if (c->authorities.at[k]->der_len == der.len &&
			    !memcmp(c->authorities.at[k]->der, der.ptr,
				    der.len))
				a = authority_get(c->authorities.at[k]);
		if (!a)
			a = authority_parse(der);
		if (a)
			fresh.at[fresh.n++] = a;
	}
	authorities_clear(&c->authorities);
	c->authorities = fresh;
}

static void credential_take_trust(struct credential *c,
				  const struct trust_state *t)
{
	struct trust_copy *old = c->trust;

	if (t->version && t->version == old->state.version)
		return;
	c->trust = trust_copy_new(t);
	trust_copy_free(old);
	if (c->kind != CREDENTIAL_HOLDER)
		credential_take_authorities(c, &c->trust->state.authorities);
	c->generation++;
}

void credential_set_trust(struct credential *c, const struct trust_state *t)
{
	credential_lock();
	credential_take_trust(c, t);
	credential_unlock();
}

uint64_t credential_trust_version(struct credential *c)
{
	uint64_t version;

	credential_lock();
	version = c->trust->state.version;
	credential_unlock();
	return version;
}

void credential_set_leader_reachable(struct credential *c, bool reachable)
{
	credential_lock();
	if (reachable && c->leader_was_lost)
		c->grace_until_ms =
			credential_uptime_ms() + GRACE_AFTER_OUTAGE_MS;
	c->leader_was_lost = !reachable;
	c->leader_reachable = reachable;
	credential_unlock();
}

bool credential_requires_tls(struct credential *c)
{
	bool required;

	credential_lock();
	required = c->trust->state.tls_required;
	credential_unlock();
	return required;
}

size_t credential_ticket_keys(
	struct credential *c,
	uint8_t out[CREDENTIAL_TICKET_KEYS][SECRET_KEY_LEN])
{
	const schema_bytes_array *given;
	size_t n = 0;

	credential_lock();
	given = &c->trust->state.ticket_keys;
	if (c->kind == CREDENTIAL_HOLDER)
		n = credential_derive_ticket_keys(c, &c->trust->state.keys,
						  out);
	else
		for (size_t i = 0; i < given->n && n < CREDENTIAL_TICKET_KEYS;
		     i++)
			if (given->at[i].len == SECRET_KEY_LEN)
				memcpy(out[n++], given->at[i].ptr,
				       SECRET_KEY_LEN);
	credential_unlock();
	return n;
}

uint64_t credential_generation(struct credential *c)
{
	return atomic_load(&c->generation);
}

void credential_accept_psk(struct credential *c, credential_psk_fn find,
			   void *owner)
{
	credential_lock();
	c->find_psk = find;
	c->find_psk_owner = owner;
	credential_unlock();
}

/* ---- enrolling ---- */

/* Parses a certificate, and reads the claims, but of the principal only the
 * role. Returns NULL unless it is a valid one for `private_key`. */
static X509 *credential_parse_own(schema_bytes der, const EVP_PKEY *private_key,
				  struct claims *claims)
{
	X509 *x = certificate_parse(der);
	msgpack_zone zone;

	certificate_must(msgpack_zone_init(&zone, 1024));
	if (x && (EVP_PKEY_eq(X509_get0_pubkey(x), private_key) != 1 ||
		  !certificate_claims(x, &zone, claims))) {
		X509_free(x);
		x = NULL;
	}
	ERR_clear_error();
	msgpack_zone_destroy(&zone);
	claims->principal =
		(struct principal){ .role = claims->principal.role };
	return x;
}

/* Renews after 40 to 50 % of the life.  The random part spreads the renewals of
 * hosts that joined together. */
static void credential_schedule_renewal(struct credential *c,
					const struct claims *claims)
{
	const uint64_t life_ms = claims->expires_ms - claims->issued_ms;
	uint64_t random, delay_ms;

	secret_random(&random, sizeof(random));
	delay_ms = life_ms / 2 - random % (life_ms / 10 + 1);
	c->renew_wall_ms = certificate_now_ms() + delay_ms;
	c->renew_uptime_ms = credential_uptime_ms() + delay_ms;
}

/* A renewal goes ahead in spite of a skewed clock, to keep jobs running. */
static int credential_check_clock(uint64_t master_ms, bool is_renewal,
				  struct err *err)
{
	const uint64_t now_ms = certificate_now_ms();
	const uint64_t skew_ms =
		now_ms > master_ms ? now_ms - master_ms : master_ms - now_ms;
	struct err skew;

	if (!master_ms || skew_ms <= CREDENTIAL_SKEW_MS)
		return 0;
	err_set(&skew, -EACCES,
		"this host's clock is %" PRIu64 " minutes %s the leader's: "
		"synchronize the clocks, for example with NTP",
		(skew_ms + 30000) / 60000,
		now_ms > master_ms ? "ahead of" : "behind");
	if (!is_renewal)
		return err_set(err, skew.code, "%s", skew.msg);
	log_warn("valid credentials may be refused", "why=\"%s\"", skew.msg);
	return 0;
}

bool credential_is_psk(struct credential *c)
{
	bool is_psk;

	credential_lock();
	is_psk = c->kind == CREDENTIAL_PSK;
	credential_unlock();
	return is_psk;
}

uint32_t credential_role(struct credential *c)
{
	uint32_t role;

	credential_lock();
	role = c->kind == CREDENTIAL_HOLDER ? PRINCIPAL_ADMIN
					    : c->certificates[0].role;
	credential_unlock();
	return role;
}

bool credential_own_principal(struct credential *c, msgpack_zone *zone,
			      struct principal *out)
{
	struct claims claims = { 0 };
	bool found;

	credential_lock();
	found = c->kind == CREDENTIAL_ENROLLED && c->certificates[0].x509 &&
		certificate_claims(c->certificates[0].x509, zone, &claims);
	credential_unlock();
	*out = claims.principal;
	return found;
}

int credential_install(struct credential *c, const struct enroll_reply *reply,
		       struct err *err)
{
	struct own_certificate own = { 0 };
	struct claims claims = { 0 };
	const int rv = credential_check_clock(reply->now_ms,
					      credential_role(c) != 0, err);

	if (rv)
		return rv;
	credential_lock();
	if (c->kind != CREDENTIAL_HOLDER && reply->chain.n)
		own.x509 = credential_parse_own(
			reply->chain.at[0], credential_private_key(c), &claims);
	if (own.x509) {
		c->kind = CREDENTIAL_ENROLLED;
		credential_take_trust(c, &reply->trust);
		for (unsigned i = 0; i < c->authorities.n; i++)
			if (authority_has_signed(c->authorities.at[i],
						 own.x509))
				own.authority = c->authorities.at[i]->id;
		own.key = claims.key;
		own.role = claims.principal.role;
		credential_drop_certificates(c);
		c->certificates[0] = own;
		credential_schedule_renewal(c, &claims);
		c->generation++;
	}
	credential_unlock();
	if (!own.x509)
		return err_set(err, -EBADMSG,
			       "the issued certificate is malformed, or is not "
			       "for this process's key");
	return 0;
}

static uint64_t credential_time_left(uint64_t until_ms, uint64_t now_ms)
{
	return until_ms > now_ms ? until_ms - now_ms : 0;
}

/* The time of day may be set back, and the uptime stands still while a virtual
 * machine is suspended, so the earlier of the two deadlines counts. */
uint64_t credential_renew_in_ms(struct credential *c)
{
	const struct own_certificate *own = &c->certificates[0];
	uint64_t wall_ms, uptime_ms;
	struct credential_view view;

	credential_lock();
	if (c->kind == CREDENTIAL_HOLDER) {
		credential_unlock();
		return UINT64_MAX;
	}
	credential_view(c, &c->trust->state.keys, &view);
	wall_ms = credential_time_left(c->renew_wall_ms, certificate_now_ms());
	uptime_ms = credential_time_left(c->renew_uptime_ms,
					 credential_uptime_ms());
	if (!own->x509 || (view.key && (own->key != view.key ||
					own->authority != view.authority)))
		wall_ms = 0;
	credential_unlock();
	return wall_ms < uptime_ms ? wall_ms : uptime_ms;
}

/* ---- storing ---- */

void *credential_export(struct credential *c, size_t *len)
{
	struct stored_credential stored = { 0 };
	uint8_t seed[SECRET_KEY_LEN], *der = NULL;
	size_t seed_len = sizeof(seed);
	msgpack_sbuffer out = { 0 };
	msgpack_packer packer;
	uint32_t crc;

	msgpack_packer_init(&packer, &out, msgpack_sbuffer_write);
	credential_lock();
	stored.trust = (schema_bytes){ c->trust->encoded.data,
				       c->trust->encoded.size };
	if (c->kind == CREDENTIAL_ENROLLED) {
		certificate_must(EVP_PKEY_get_raw_private_key(
			credential_private_key(c), seed, &seed_len));
		stored.private_key = (schema_bytes){ seed, seed_len };
	}
	if (c->kind == CREDENTIAL_ENROLLED && c->certificates[0].x509) {
		const int der_len = i2d_X509(c->certificates[0].x509, &der);

		certificate_must(der_len > 0);
		stored.certificate = (schema_bytes){ der, (size_t)der_len };
		stored.authority = c->certificates[0].authority;
		stored.renew_wall_ms = c->renew_wall_ms;
	}
	stored_credential_encode(&stored, &packer);
	credential_unlock();
	crc = htole32(crc32c(0, out.data, out.size));
	certificate_must(
		msgpack_sbuffer_write(&out, (char *)&crc, sizeof(crc)) == 0);
	secret_wipe(seed, sizeof(seed));
	OPENSSL_free(der);
	*len = out.size;
	return out.data;
}

static bool credential_import_enrolled(struct credential *c,
				       const struct stored_credential *stored)
{
	struct claims claims = { 0 };
	EVP_PKEY *key = NULL;
	X509 *x = NULL;

	if (stored->private_key.len == SECRET_KEY_LEN)
		key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL,
						   stored->private_key.ptr,
						   SECRET_KEY_LEN);
	if (key)
		x = credential_parse_own(stored->certificate, key, &claims);
	if (!key || (stored->certificate.len && !x)) {
		EVP_PKEY_free(key);
		return false;
	}
	EVP_PKEY_free(c->private_key);
	c->private_key = key;
	c->kind = CREDENTIAL_ENROLLED;
	credential_drop_certificates(c);
	c->certificates[0] =
		(struct own_certificate){ x, claims.key, stored->authority,
					  claims.principal.role };
	credential_schedule_renewal(c, &claims);
	c->renew_wall_ms = stored->renew_wall_ms;
	return true;
}

/* A holder whose keys were all retired has been given them on purpose, as after
 * the restore of an old backup.  Its stored state must not lock it out. */
static void credential_import_trust(struct credential *c, struct trust_state *t)
{
	struct credential_view view;

	if (c->kind == CREDENTIAL_HOLDER) {
		credential_view(c, &t->keys, &view);
		if (!view.key || !view.authority) {
			t->keys = (struct key_rotation){ 0 };
			t->version = 0;
		}
	}
	credential_take_trust(c, t);
}

int credential_import(struct credential *c, const void *bytes, size_t len,
		      struct err *err)
{
	struct stored_credential stored;
	struct trust_reply reply;
	msgpack_zone zone;
	uint32_t crc = 0;
	bool valid = len > sizeof(crc);

	if (valid) {
		len -= sizeof(crc);
		memcpy(&crc, (const uint8_t *)bytes + len, sizeof(crc));
	}
	certificate_must(msgpack_zone_init(&zone, 1024));
	valid = valid && le32toh(crc) == crc32c(0, bytes, len) &&
		!stored_credential_decode(&stored, bytes, len, &zone, NULL) &&
		!trust_reply_decode(&reply, stored.trust.ptr, stored.trust.len,
				    &zone, NULL);
	credential_lock();
	if (valid && c->kind != CREDENTIAL_HOLDER)
		valid = credential_import_enrolled(c, &stored);
	if (valid)
		credential_import_trust(c, &reply.trust);
	credential_unlock();
	msgpack_zone_destroy(&zone);
	return valid ? 0
		     : err_set(err, -EBADMSG,
			       "the stored credential is malformed");
}
