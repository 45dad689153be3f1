/*
 * What the files of auth.h share, for them only.
 */
#pragma once

#include "api/webhdfs/auth.h"
#include "api/webhdfs/auth_spnego.h"
#include "api/webhdfs/auth_token.h"
#include "api/webhdfs/webhdfs.h"
#include "base/map.h"

#define LOGIN_MS (10 * 3600 * 1000) /* that a cookie or a pass lasts */

enum auth_mode { AUTH_SIMPLE, AUTH_SECRET, AUTH_KERBEROS };

struct webhdfs_auth {
	struct api *api;
	enum auth_mode mode;
	bool on_loopback; /* the face listens there only */
	const char *keytab;
	uint64_t token_life_ms;
	uint8_t key[SECRET_KEY_LEN]; /* of signatures */

	/* The numbers of tokens that the master has called alive in this round.
	 * A round lasts two seconds, or until a token is cancelled here. */
	struct map alive;
	uint64_t round, round_began_ms;
};

/* Of a visit, from webhdfs_admit() on. */
struct admission {
	struct webhdfs_auth *auth;
	struct api_request *request;
	api_request_fn done;
	bool refreshed;            /* the users are as new as the request */
	const struct user *proved; /* who asks, also with doas */
	bool by_name;              /* or by a cookie that a bare name earned */

	bool by_token;
	struct token token; /* that has admitted it */
	uint64_t round;     /* in which the master was asked about that */
	struct token named; /* that the operation is about */

	const char *cookie; /* its value, if that is what is tried */

	/* These are the pool's while it negotiates. */
	struct task task;
	const char *negotiate;
	struct spnego_client client;
	struct err err;
};

static inline struct admission *admission_of(const struct api_request *req)
{
	return webhdfs_of(req)->identity;
}

/* auth.c */

/* Since 1970. */
uint64_t auth_now_ms(void);

/* Who asks is known to be `user`, unless there is a `code`.  Goes on with doas,
 * and ends the admission. */
void auth_proved(struct api_request *req, int code, const struct user *user);

/* A signature is wrong, but the user's keys may be newer than we know.  True:
 * the admission begins again, when we do. */
bool auth_tries_again(struct api_request *req);

/* auth_delegation.c: calls auth_proved(). */
void auth_by_token(struct api_request *req, const char *url_string);
