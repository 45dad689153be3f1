/*
 * Encodes and parses Hadoop delegation tokens, and signs tokens and cookies. No
 * I/O and no clock.
 *
 * A signature is derived from the cluster key and the user's secret.  Every api
 * process therefore accepts it, until the user is removed or gets new keys.
 */
#pragma once

#include <stdint.h>

#include "codec/text.h"
#include "runtime/secrets/secret.h"
#include "wire/users.h"

#define TOKEN_KIND       "WEBHDFS delegation"
#define TOKEN_KIND_HTTPS "SWEBHDFS delegation"
#define SIGNATURE_LEN    32

struct delegation_token {
	char owner[USER_NAME_MAX + 1];
	char renewer[USER_NAME_MAX + 1]; /* "": not renewable */
	/* The proxy user that obtained it for the owner, or "". */
	char real_user[USER_NAME_MAX + 1];
	uint64_t issued_ms, last_ms; /* since 1970; renewals end at last_ms */
	/* Assigned by the master (wire/users.h).  0 marks a redirect token for
	 * a client that had no token; the master does not track those. */
	uint64_t number;
	uint8_t signature[SIGNATURE_LEN];
};

/* Signs the `len` bytes at `what` for the user who has `secret`. */
void auth_sign(const uint8_t key[SECRET_KEY_LEN], const char *secret,
	       const void *what, size_t len, uint8_t out[SIGNATURE_LEN]);

/* `scope` is signed but not stored in the token, so the verifier must supply
 * the same scope. */
void token_sign(struct delegation_token *t, const uint8_t key[SECRET_KEY_LEN],
		const char *secret, const char *scope);
bool token_is_signed(const struct delegation_token *t,
		     const uint8_t key[SECRET_KEY_LEN], const char *secret,
		     const char *scope);

/* Appends the token as a "urlString".  `kind` and `service` describe its
 * purpose to the client.  They are not signed, because clients change them. */
void token_add(struct text *out, const struct delegation_token *t,
	       const char *kind, const char *service);

/* Returns false if this is not an acached token.  Does not verify the
 * signature. */
bool token_parse(struct delegation_token *t, const char *url_string);
