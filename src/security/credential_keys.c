/* Describes a holder's cluster keys and CAs, for `acached admin key`. */

#include "security/credential_state.h"

#include <openssl/pem.h>
#include <string.h>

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
