/*
 * The cluster keys of one process.  There is one, except during a rotation.
 *
 * A keyring is a plain value.  Get the current one with rpc_identity_keys(),
 * use it, and wipe it; a copy that is kept misses the next rotation.
 */
#pragma once

#include "runtime/secrets/secret.h"

struct credential;
struct user_info;

struct keyring {
	unsigned n;
	unsigned active; /* index of the key that encrypts and signs */
	uint8_t keys[SECRET_KEYS_MAX][SECRET_KEY_LEN]; /* oldest first */
};

/* A keyring of one key; an empty one if `key` is NULL. */
void keyring_init(struct keyring *r, const uint8_t *key);
/* Reads a key file.  Its first key is active. */
int keyring_load(struct keyring *r, const char *file,
		 struct err *err) MUST_CHECK;
/* The keys of `credential`, or just `key` if that is NULL.  Returns false if
 * there are none. */
bool keyring_current(struct keyring *r, struct credential *credential,
		     const uint8_t *key);
void keyring_wipe(struct keyring *r);

/* The public name of a key; never 0. */
uint64_t keyring_key_id(const uint8_t key[SECRET_KEY_LEN]);
/* Returns the index of that key, or -1. */
int keyring_find(const struct keyring *r, uint64_t id);

/* These two require a key. */
const uint8_t *keyring_active(const struct keyring *r);
const uint8_t *keyring_oldest(const struct keyring *r);

/* Replaces each key by the one derived from it for `purpose`.  An empty keyring
 * gets a random key, with which nothing can be verified. */
void keyring_derive(struct keyring *r, const char *purpose);

/* Like secret_seal(), with the active key as derived for `purpose`. */
void keyring_seal(const struct keyring *r, const char *purpose,
		  const char *context, const void *plain, size_t len,
		  uint8_t *out);
/* Like secret_open(), with whichever key fits. */
int keyring_open(const struct keyring *r, const char *purpose,
		 const char *context, const void *sealed, size_t len,
		 void *out) MUST_CHECK;
/* Decrypts a user's secret key, of at most USER_KEY_MAX bytes, without a NUL.
 * Returns false if no key fits. */
bool keyring_open_user(const struct keyring *r, const struct user_info *u,
		       char *out);
/* Encrypts a sealed value again, with the active key, into the `len` bytes at
 * `out`.  Returns -EALREADY if it has that key already, and -EBADMSG if no key
 * fits. */
int keyring_reseal(const struct keyring *r, const char *purpose,
		   const char *context, const void *sealed, size_t len,
		   uint8_t *out) MUST_CHECK;
