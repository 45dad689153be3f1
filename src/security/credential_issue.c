/* Issues certificates with the cluster key: to the holder itself, and to the
 * processes that enroll. */

#include "runtime/system/clock.h"
#include "security/credential_state.h"

#include <errno.h>

#define LIFE_MAX_MS (UINT64_C(100) * 366 * 24 * 3600 * 1000)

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
	struct claims claims = { .issued_ms = clock_wall_ms(),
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
