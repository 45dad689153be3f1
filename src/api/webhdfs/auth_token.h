/*
 * Delegation tokens as Hadoop's clients read and write them, and the signatures
 * of these and of cookies.  No I/O and no clock.
 *
 * A signature is made of the cluster's key and the secret of the user, so it is
 * good at every api process, and until that user is removed or gets new keys.
 */
#pragma once

#include <stdint.h>

#include "codec/text.h"
#include "runtime/secret.h"
#include "wire/users.h"

#define TOKEN_KIND    "WEBHDFS delegation"
#define SIGNATURE_LEN 32

struct token {
	char owner[USER_NAME_MAX + 1];
	char renewer[USER_NAME_MAX + 1];   /* "": nobody may renew it */
	char real_user[USER_NAME_MAX + 1]; /* who got it for the owner; or "" */
	uint64_t issued_ms, last_ms; /* since 1970; no renewal goes beyond */
	/* The master's (wire/users.h).  0: it is a pass for who has come
	 * without a token, of which the master knows nothing. */
	uint64_t number;
	uint8_t signature[SIGNATURE_LEN];
};

/* Of the `len` bytes of `what`, for the user with that secret. */
void auth_sign(const uint8_t key[SECRET_KEY_LEN], const char *secret,
	       const void *what, size_t len, uint8_t out[SIGNATURE_LEN]);

/* `scope` is signed too and not in the token: who checks it has to know it. */
void token_sign(struct token *t, const uint8_t key[SECRET_KEY_LEN],
		const char *secret, const char *scope);
bool token_is_signed(const struct token *t, const uint8_t key[SECRET_KEY_LEN],
		     const char *secret, const char *scope);

/* Adds its "urlString".  `kind` and `service` tell the client what it is for;
 * they are not signed, since clients change them. */
void token_add(struct text *out, const struct token *t, const char *kind,
	       const char *service);

/* False: that is no token of ours.  The signature is not looked at. */
bool token_parse(struct token *t, const char *url_string);
