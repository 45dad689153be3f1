/* Keeps a process's copy of the trust state, and builds the one that a master
 * publishes. */

#include "security/credential_state.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/system/clock.h"

/* After an outage, peers get this long to renew their expired certificates. */
#define GRACE_AFTER_OUTAGE_MS 30000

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

struct trust_copy *trust_copy_new(const struct trust_state *state)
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

void trust_copy_free(struct trust_copy *t)
{
	secret_wipe(t->encoded.data, t->encoded.size);
	msgpack_sbuffer_destroy(&t->encoded);
	msgpack_zone_destroy(&t->zone);
	free(t);
}

static size_t credential_derive_ticket_keys(struct credential *c,
					    const struct key_rotation *state,
					    uint8_t (*out)[SECRET_KEY_LEN])
{
	struct keyring ring;
	size_t n;

	static_assert(CREDENTIAL_TICKET_KEYS >= SECRET_KEYS_MAX,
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

void credential_take_trust(struct credential *c, const struct trust_state *t)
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
		c->grace_until_ms = clock_now_ms() + GRACE_AFTER_OUTAGE_MS;
	c->leader_was_lost = !reachable;
	c->leader_reachable = reachable;
	credential_unlock();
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
