/* Installs the certificate that a master has issued, schedules its renewal, and
 * keeps the credential across restarts. */

#include "security/credential_state.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/err.h>
#include <string.h>

#include "base/crc32c.h"
#include "runtime/system/clock.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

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
	c->renew_wall_ms = clock_wall_ms() + delay_ms;
	c->renew_uptime_ms = clock_now_ms() + delay_ms;
}

/* A renewal goes ahead in spite of a skewed clock, to keep jobs running. */
static int credential_check_clock(uint64_t master_ms, bool is_renewal,
				  struct err *err)
{
	const uint64_t now_ms = clock_wall_ms();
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
	wall_ms = credential_time_left(c->renew_wall_ms, clock_wall_ms());
	uptime_ms = credential_time_left(c->renew_uptime_ms, clock_now_ms());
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
