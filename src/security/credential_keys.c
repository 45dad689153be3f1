/* Determines which cluster keys and CAs are in force, and describes them. */

#include "security/credential_state.h"

#include <openssl/pem.h>
#include <string.h>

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

void credential_keys_locked(struct credential *c,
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

/* ---- for `acached admin key` ---- */

static schema_str credential_zone_text(msgpack_zone *zone, BIO *text)
{
	char *bytes;
	const long len = BIO_get_mem_data(text, &bytes);
	const schema_bytes copy =
		certificate_zone_copy(zone, bytes, (size_t)len);

	certificate_must(BIO_reset(text) > 0);
	return (schema_str){ copy.ptr, copy.len };
}

static void credential_describe_authority(const struct authority *a,
					  msgpack_zone *zone,
					  struct key_info *out)
{
	BIO *text = BIO_new(BIO_s_mem());

	certificate_must(text);
	X509_NAME_print_ex(text, a->name, 0,
			   XN_FLAG_RFC2253 &
				   ~(unsigned long)ASN1_STRFLGS_ESC_MSB);
	out->name = credential_zone_text(zone, text);
	certificate_must(PEM_write_bio(text, PEM_STRING_X509, "", a->der,
				       (long)a->der_len) > 0);
	out->certificate = credential_zone_text(zone, text);
	out->is_authority = true;
	out->expires_ms = a->derived_from ? 0 : a->expires_ms;
	BIO_free(text);
}

/* `*next` is KEY_OLD before the active item has been seen, and KEY_NEW after.
 */
static struct key_info credential_stage_of(uint64_t id, uint64_t active,
					   bool in_force, enum key_stage *next)
{
	if (id != active)
		return (struct key_info){ .id = id,
					  .stage = in_force ? *next
							    : KEY_RETIRED };
	*next = KEY_NEW;
	return (struct key_info){ .id = id, .stage = KEY_ACTIVE };
}

size_t credential_list_keys(struct credential *c, msgpack_zone *zone,
			    struct key_info items[CREDENTIAL_IDS_MAX])
{

	enum key_stage next = KEY_OLD;
	struct credential_view view;
	size_t n = 0;

	credential_lock();
	credential_view(c, &c->trust->state.keys, &view);
	for (unsigned i = 0; i < c->secrets->ring.n; i++)
		items[n++] = credential_stage_of(
			c->key_ids[i], view.key,
			credential_id_is_in(view.keys, view.n_keys,
					    c->key_ids[i]),
			&next);
	next = KEY_OLD;
	for (unsigned i = 0; i < c->authorities.n; i++) {
		const struct authority *a = c->authorities.at[i];

		items[n] = credential_stage_of(
			a->id, view.authority,
			authorities_find(&view.authorities, a->id), &next);
		credential_describe_authority(a, zone, &items[n++]);
	}
	credential_unlock();
	return n;
}
