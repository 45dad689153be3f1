/*
 * Creates JSON Web Tokens signed with RS256 (RFC 7515, 7519).  A Google service
 * account authenticates with such a token.
 */
#pragma once

#include <jansson.h>

#include "base/defs.h"

/* Returns the token, which the caller frees, or NULL if `pem` is not an
 * unencrypted RSA private key.  `key_id` may be NULL. */
char *gcs_jwt_sign(const char *pem, const char *key_id,
		   const json_t *claims) MUST_CHECK;
