/*
 * Creates, locks and frees a process's credential (credential.h).
 *
 * A holder of the cluster key does no cryptography until it needs a certificate
 * or a key's id, because most commands only use a Unix socket.
 */

#include "security/credential_state.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/secrets/core_dump.h"
#include "runtime/threads/lock.h"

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

bool credential_id_is_in(const uint64_t *ids, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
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

void credential_drop_certificates(struct credential *c)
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

void credential_raw_public_key(struct credential *c, uint8_t *out)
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

/* ---- properties ---- */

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
