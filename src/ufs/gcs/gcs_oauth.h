/*
 * Validates Google's JSON credentials, and builds the OAuth requests that
 * exchange them for an access token.  The request depends on their type:
 *
 *	service_account		sends a signed assertion (RFC 7523)
 *	authorized_user		sends a refresh token (RFC 6749)
 *	external_account	exchanges another provider's token, which is
 *				read from a file or a URL (RFC 8693)
 *	external_account_authorized_user
 *				sends the refresh token of a workforce login
 *	impersonated_service_account
 *				uses its source_credentials
 *
 * If the credentials name a service account to impersonate, one more request
 * exchanges the resulting token for a token of that account.
 */
#pragma once

#include <jansson.h>

#include "ufs/http/bearer.h"

/* Returns -EINVAL if the credentials are unusable.  The error message never
 * quotes them. */
int gcs_oauth_check(const json_t *credentials, struct err *err) MUST_CHECK;

/* Implements make() of bearer.h for credentials that passed the check above.
 * A non-NULL `endpoint` overrides the token server named in the credentials. */
int gcs_oauth_build_request(const json_t *credentials, const char *endpoint,
			    bool writes, struct bearer_request *q,
			    struct err *err) MUST_CHECK;
