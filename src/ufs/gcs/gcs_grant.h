/*
 * Google's credentials in JSON, and the requests that make a token of each
 *type:
 *
 *	service_account		a signed assertion (RFC 7523)
 *	authorized_user		its refresh token (RFC 6749)
 *	external_account	another provider's token, from a file or a URL,
 *				is exchanged (RFC 8693)
 *	impersonated_service_account
 *				as its source_credentials
 *
 * Where the credentials name a service account to impersonate, one more request
 * trades that token for the account's.
 */
#pragma once

#include <jansson.h>

#include "ufs/http/bearer.h"

/* -EINVAL with a sentence that quotes nothing of them: they cannot be used. */
int gcs_grant_check(const json_t *credentials, struct err *err) MUST_CHECK;

/* The make() of bearer.h for credentials that were checked.  `endpoint`, unless
 * it is NULL, replaces the token server that they name. */
int gcs_grant_ask(const json_t *credentials, const char *endpoint, bool writes,
		  struct bearer_request *q, struct err *err) MUST_CHECK;
