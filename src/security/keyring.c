/* Encrypts and decrypts with the keys of a keyring (keyring.h). */

#include "security/keyring.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "security/credential.h"

void keyring_init(struct keyring *r, const uint8_t *key)
{
	*r = (struct keyring){ .n = key != NULL };
	if (key)
		memcpy(r->keys[0], key, SECRET_KEY_LEN);
}

int keyring_load(struct keyring *r, const char *file, struct err *err)
{
	*r = (struct keyring){ 0 };
	return secret_keys_load(r->keys, &r->n, file, err);
}

bool keyring_current(struct keyring *r, struct credential *credential,
		     const uint8_t *key)
{
	if (credential)
		return credential_keys(credential, r);
	keyring_init(r, key);
	return key != NULL;
}

void keyring_wipe(struct keyring *r)
{
	secret_wipe(r, sizeof(*r));
}

uint64_t keyring_key_id(const uint8_t key[SECRET_KEY_LEN])
{
	uint8_t derived[SECRET_KEY_LEN];
	uint64_t id;

	secret_derive(key, "key id", derived);
	memcpy(&id, derived, sizeof(id));
	return id ? be64toh(id) : 1;
}

int keyring_find(const struct keyring *r, uint64_t id)
{
	for (unsigned i = 0; i < r->n; i++)
		if (keyring_key_id(r->keys[i]) == id)
			return (int)i;
	return -1;
}

const uint8_t *keyring_active(const struct keyring *r)
{
	assert(r->active < r->n);
	return r->keys[r->active];
}

const uint8_t *keyring_oldest(const struct keyring *r)
{
	assert(r->n > 0);
	return r->keys[0];
}

void keyring_derive(struct keyring *r, const char *purpose)
{
	if (r->n == 0)
		secret_random(r->keys[r->n++], SECRET_KEY_LEN);
	for (unsigned i = 0; i < r->n; i++)
		secret_derive(r->keys[i], purpose, r->keys[i]);
}

void keyring_seal(const struct keyring *r, const char *purpose,
		  const char *context, const void *plain, size_t len,
		  uint8_t *out)
{
	uint8_t key[SECRET_KEY_LEN];

	secret_derive(keyring_active(r), purpose, key);
	secret_seal(key, context, plain, len, out);
	secret_wipe(key, sizeof(key));
}

/* Returns the index of the key that decrypted the value, or -EBADMSG. */
static int keyring_try_keys(const struct keyring *r, const char *purpose,
			    const char *context, const void *sealed, size_t len,
			    void *out)
{
	uint8_t key[SECRET_KEY_LEN];
	int found = -EBADMSG;

	for (unsigned i = 0; i < r->n && found < 0; i++) {
		const unsigned at = (r->active + i) % r->n;

		secret_derive(r->keys[at], purpose, key);
		if (secret_open(key, context, sealed, len, out) == 0)
			found = (int)at;
	}
	secret_wipe(key, sizeof(key));
	return found;
}

int keyring_open(const struct keyring *r, const char *purpose,
		 const char *context, const void *sealed, size_t len, void *out)
{
	const int rv = keyring_try_keys(r, purpose, context, sealed, len, out);

	return rv < 0 ? rv : 0;
}

bool keyring_open_user(const struct keyring *r, const struct user_info *u,
		       char *out)
{
	char *name = mem_strn(u->name.ptr, u->name.len);
	const bool opened = u->sealed.len <= USER_KEY_MAX + SECRET_OVERHEAD &&
			    !keyring_open(r, USER_SEAL_PURPOSE, name,
					  u->sealed.ptr, u->sealed.len, out);

	free(name);
	return opened;
}

int keyring_reseal(const struct keyring *r, const char *purpose,
		   const char *context, const void *sealed, size_t len,
		   uint8_t *out)
{
	uint8_t *plain = mem_alloc(len + 1);
	int rv = keyring_try_keys(r, purpose, context, sealed, len, plain);

	if (rv == (int)r->active) {
		rv = -EALREADY;
	} else if (rv >= 0) {
		keyring_seal(r, purpose, context, plain, len - SECRET_OVERHEAD,
			     out);
		rv = 0;
	}
	secret_wipe(plain, len);
	free(plain);
	return rv;
}
