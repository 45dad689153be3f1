/*
 * Private state of WebHDFS authentication, shared by auth.c and
 * auth_delegation.c.
 */
#pragma once

#include <stdatomic.h>

#include "api/webhdfs/auth.h"
#include "api/webhdfs/auth_spnego.h"
#include "api/webhdfs/auth_token.h"
#include "api/webhdfs/webhdfs.h"
#include "base/map.h"

/* Lifetime of a cookie or a redirect token. */
#define LOGIN_MS (10 * 3600 * 1000)

enum auth_mode { AUTH_SIMPLE, AUTH_LOCAL, AUTH_SECRET, AUTH_KERBEROS };

/* Each loop has its own. */
struct webhdfs_auth {
	struct api *api;
	enum auth_mode mode;
	bool on_loopback; /* the gateway listens only on loopback */
	const char *keytab;
	uint64_t token_life_ms;

	/* Cache of the token numbers that the master has confirmed as valid.
	 * It is cleared, and `round` incremented, after two seconds or when a
	 * token is cancelled through this process. */
	struct map valid_tokens;
	uint64_t round, round_began_ms;
	/* Counts those cancellations on all loops; and its value when this
	 * round began. */
	atomic_uint *cancellations;
	unsigned round_cancellations;
};

/* Per-request authentication state; created by webhdfs_authenticate(). */
struct auth_attempt {
	struct webhdfs_auth *auth;
	struct api_request *request;
	api_request_fn done;
	/* The user list was reloaded for this request. */
	bool refreshed;
	/* The authenticated user, before doas is applied. */
	const struct user *authenticated;
	/* By an unverified name, or a cookie issued for one. */
	bool by_name;
	/* In local mode: the client's account on this host, if it has one. */
	bool has_account;
	uid_t account;

	bool by_token;
	/* The token that authenticates the request. */
	struct delegation_token token;
	uint64_t round; /* auth->round when the master was queried */
	/* The token being issued, renewed or cancelled. */
	struct delegation_token named;

	const char *cookie; /* its value, if authenticating by cookie */

	/* Owned by the thread pool during Kerberos negotiation. */
	struct task task;
	const char *negotiate;
	struct spnego_client client;
	struct err err;
};

static inline struct auth_attempt *attempt_of(const struct api_request *req)
{
	return webhdfs_of(req)->identity;
}

/* auth.c */

/* Reports that the client is authenticated as `user`, or that it failed with
 * `code`.  Applies doas, and completes the authentication. */
void auth_complete(struct api_request *req, int code, const struct user *user);

/* Call when a signature is wrong, because the cached keys of the user may be
 * stale.  The first call for a request reloads the users, restarts the
 * authentication and returns true.  Later calls return false. */
bool auth_retry_with_fresh_users(struct api_request *req);

/* auth_delegation.c: authenticates by a token, then calls auth_complete(). */
void auth_by_token(struct api_request *req, const char *url_string);
