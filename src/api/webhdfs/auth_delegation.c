/*
 * Authenticates WebHDFS requests by delegation token, and issues, renews and
 * cancels such tokens.
 *
 * The signature proves the owner of a token.  The master knows whether it is
 * still valid, and its reply is cached for two seconds.
 *
 * A redirect token authenticates the client at the gateway that it is
 * redirected to.  It is limited to one operation on one path.  If the client
 * authenticated with a token, the redirect token has the same number and dates,
 * and expires with it.  The master does not track other redirect tokens; they
 * expire at their maximum date.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "api/request/users.h"
#include "api/webhdfs/auth_state.h"
#include "runtime/system/clock.h"

enum {
	ROUND_MS = 2000,
	MAX_LIFETIMES =
		7, /* maximum lifetime, in units of api.webhdfs-token-life */
};

/* The scopes of tokens issued to a verified user, and to an unverified name. */
#define SCOPE_VERIFIED   ""
#define SCOPE_UNVERIFIED "named"

/* The renewer in the redirect tokens of a gateway in simple mode.  No other
 * token can have it.  It is signed like a scope, but gateways of release 0.3.0
 * would refuse a new scope. */
#define RENEWER_UNVERIFIED "/named"

static void auth_sign_token(const struct webhdfs_auth *auth,
			    struct delegation_token *t, const char *secret,
			    const char *scope)
{
	struct keyring keys;

	users_signing_keys(auth->api, USERS_KEYS_WEBHDFS, &keys);
	token_sign(t, keyring_active(&keys), secret, scope);
	keyring_wipe(&keys);
}

static bool auth_has_signed(const struct webhdfs_auth *auth,
			    const struct delegation_token *t,
			    const char *secret, const char *scope)
{
	struct keyring keys;
	bool has_signed = false;

	users_signing_keys(auth->api, USERS_KEYS_WEBHDFS, &keys);
	for (unsigned i = 0; i < keys.n && !has_signed; i++)
		has_signed = token_is_signed(t, keys.keys[i], secret, scope);
	keyring_wipe(&keys);
	return has_signed;
}

/* Hadoop's client selects a token by the kind that belongs to its scheme. */
static const char *token_kind_of(const struct api_request *req)
{
	return req->head.https ? TOKEN_KIND_HTTPS : TOKEN_KIND;
}

static int invalid(struct api_request *req, const char *why)
{
	return err_set(&req->err, -EKEYEXPIRED, "the delegation token %s", why);
}

static int read_token(struct api_request *req, struct delegation_token *t,
		      const char *url_string)
{
	if (!token_parse(t, url_string))
		return invalid(req,
			       "is malformed, or was not issued by acached");
	return t->last_ms <= clock_wall_ms() ? invalid(req, "has expired") : 0;
}

/* CREATE and APPEND share a scope, because fsspec appends using the URL that it
 * received for CREATE. */
static const char *redirect_scope(struct api_request *req)
{
	const bool creates = strcmp(req->operation, "CREATE") == 0;

	return api_request_printf(req, "%s %s",
				  creates ? "APPEND" : req->operation,
				  req->head.path);
}

/* `code` and `owner` are the result of looking up the token's owner. */
static int check_signature(struct api_request *req,
			   const struct delegation_token *t, int code,
			   const struct user *owner)
{
	const struct webhdfs_auth *auth = attempt_of(req)->auth;

	if (code && code != -ENOENT)
		return code;
	if (auth->mode != AUTH_SIMPLE &&
	    strcmp(t->renewer, RENEWER_UNVERIFIED) == 0)
		return invalid(req, "is from the redirect of a gateway that "
				    "does not verify user names; log in at "
				    "this gateway");
	if (!code &&
	    (auth_has_signed(auth, t, owner->secret, redirect_scope(req)) ||
	     auth_has_signed(auth, t, owner->secret, SCOPE_VERIFIED)))
		return 0;
	if (code || !auth_has_signed(auth, t, owner->secret, SCOPE_UNVERIFIED))
		return invalid(req, "was issued by another cluster or for "
				    "another request's redirect, or its owner "
				    "was removed or has new keys");
	if (auth->mode != AUTH_SIMPLE)
		return invalid(req, "was issued to an unverified user name, "
				    "which this gateway does not accept");
	return 0;
}

/* ---- authenticating by token ---- */

static void begin_round(struct webhdfs_auth *auth)
{
	map_close(&auth->valid_tokens);
	map_init(&auth->valid_tokens);
	auth->round++;
	auth->round_cancellations = atomic_load(auth->cancellations);
	auth->round_began_ms = loop_now_ms(auth->api->loop);
}

static void on_time_left(struct api_request *req, int code, const void *reply)
{
	const struct token_reply *r = reply;
	struct auth_attempt *a = attempt_of(req);

	if (!code && r->left_ms == 0)
		code = invalid(req, "has expired, or was cancelled");
	if (!code && r->left_ms >= ROUND_MS && a->round == a->auth->round)
		map_put(&a->auth->valid_tokens, a->token.number, a->auth);
	auth_complete(req, code, a->authenticated);
}

static void on_owner(struct api_request *req, int code,
		     const struct user *owner)
{
	struct auth_attempt *a = attempt_of(req);
	struct webhdfs_auth *auth = a->auth;
	const int rv = check_signature(req, &a->token, code, owner);

	if (!code && rv && auth_retry_with_fresh_users(req))
		return;
	if (!rv && a->token.real_user[0])
		req->agent = a->token.real_user;
	if (loop_now_ms(req->api->loop) - auth->round_began_ms >= ROUND_MS ||
	    atomic_load(auth->cancellations) != auth->round_cancellations)
		begin_round(auth);
	if (rv || !a->token.number ||
	    map_get(&auth->valid_tokens, a->token.number)) {
		auth_complete(req, rv, owner);
		return;
	}
	a->authenticated = owner;
	a->round = auth->round;
	api_request_run(req, client_token(owner->name, a->token.number),
			on_time_left);
}

void auth_by_token(struct api_request *req, const char *url_string)
{
	struct auth_attempt *a = attempt_of(req);
	const int rv = read_token(req, &a->token, url_string);

	a->by_token = true;
	if (rv) {
		auth_complete(req, rv, NULL);
		return;
	}
	req->claimed = a->token.owner;
	users_find(req, USERS_BY_NAME, a->token.owner, on_owner);
}

/* Returns an unsigned token for the request's user, issued now. */
static struct delegation_token token_of_request(const struct api_request *req,
						uint64_t life_ms)
{
	const struct user *real = attempt_of(req)->authenticated;
	struct delegation_token t = { .issued_ms = clock_wall_ms() };

	t.last_ms = t.issued_ms + life_ms;
	snprintf(t.owner, sizeof(t.owner), "%s", req->user->name);
	if (real != req->user)
		snprintf(t.real_user, sizeof(t.real_user), "%s", real->name);
	return t;
}

const char *webhdfs_redirect_token(struct webhdfs_auth *auth,
				   struct api_request *req)
{
	const struct auth_attempt *a = attempt_of(req);
	struct delegation_token t =
		a->by_token ? a->token : token_of_request(req, LOGIN_MS);
	struct text query = { 0 };

	if (auth->mode == AUTH_SIMPLE)
		snprintf(t.renewer, sizeof(t.renewer), RENEWER_UNVERIFIED);
	auth_sign_token(auth, &t, req->user->secret, redirect_scope(req));
	text_add(&query, "delegation=");
	token_add(&query, &t, token_kind_of(req), "");
	return api_request_own(req, query.at);
}

/* ---- issuing ---- */

/* Here -ENOENT refers to the token's owner, not to a file. */
static void token_call_failed(struct api_request *req, int code)
{
	webhdfs_fail(req, code == -ENOENT ? -EKEYEXPIRED : code);
}

/* A token must not issue or renew tokens, or access could be extended
 * forever. */
static int check_not_by_token(struct api_request *req, const char *action)
{
	if (!attempt_of(req)->by_token)
		return 0;
	return err_set(&req->err, -EACCES,
		       "Delegation Token can be %s only with kerberos or web "
		       "authentication",
		       action);
}

static void on_issued(struct api_request *req, int code, const void *reply)
{
	struct auth_attempt *a = attempt_of(req);
	const char *kind = webhdfs_text(req, "kind");
	const char *service = webhdfs_text(req, "service");
	struct text text = { 0 };

	if (code) {
		token_call_failed(req, code);
		return;
	}
	if (!service)
		service = api_request_header(req, "Host");
	a->named.number = ((const struct set_token_reply *)reply)->number;
	auth_sign_token(a->auth, &a->named, req->user->secret,
			a->by_name ? SCOPE_UNVERIFIED : SCOPE_VERIFIED);
	token_add(&text, &a->named, kind ? kind : token_kind_of(req),
		  service ? service : "");
	webhdfs_json(req, "Token", json_pack("{ss}", "urlString", text.at));
	text_close(&text);
}

/* Clients often name the renewer by its principal; only the short name is
 * kept. */
void webhdfs_get_token(struct api_request *req)
{
	struct auth_attempt *a = attempt_of(req);
	const struct webhdfs_auth *auth = a->auth;
	const char *given = webhdfs_text(req, "renewer");
	const char *renewer = given ? given : req->user->name;
	const size_t len = strcspn(renewer, "/@");
	int rv = check_not_by_token(req, "issued");

	if (!rv && len > USER_NAME_MAX)
		rv = err_set(&req->err, -EINVAL,
			     "the renewer name is longer than %d bytes",
			     USER_NAME_MAX);
	if (rv) {
		webhdfs_fail(req, rv);
		return;
	}
	a->named = token_of_request(req, MAX_LIFETIMES * auth->token_life_ms);
	memcpy(a->named.renewer, renewer, len);
	req->changes = true;
	api_request_run(req,
			client_set_token(TOKEN_ISSUE, req->user->name, 0,
					 auth->token_life_ms),
			on_issued);
}

/* ---- renewing and cancelling ---- */

/* Parses the `token` parameter and looks up the token's owner. */
static void find_named(struct api_request *req, users_fn found)
{
	struct auth_attempt *a = attempt_of(req);
	const char *text = webhdfs_text(req, "token");
	const int rv = text ? read_token(req, &a->named, text)
			    : err_set(&req->err, -EINVAL,
				      "the parameter \"token\" is missing");

	req->changes = true;
	if (rv)
		webhdfs_fail(req, rv);
	else
		users_find(req, USERS_BY_NAME, a->named.owner, found);
}

static void on_renewed(struct api_request *req, int code, const void *reply)
{
	const struct auth_attempt *a = attempt_of(req);
	const struct set_token_reply *r = reply;

	if (code)
		token_call_failed(req, code);
	else
		webhdfs_json(
			req, "long",
			json_integer(
				(json_int_t)(r->expires_ms < a->named.last_ms
						     ? r->expires_ms
						     : a->named.last_ms)));
}

static void renew_named(struct api_request *req, int code,
			const struct user *owner)
{
	const struct auth_attempt *a = attempt_of(req);
	const struct delegation_token *t = &a->named;

	code = check_signature(req, t, code, owner);
	if (!code)
		code = check_not_by_token(req, "renewed");
	if (!code && strcmp(t->renewer, req->user->name) != 0)
		code = err_set(&req->err, -EACCES,
			       "%s tries to renew a token with non-matching "
			       "renewer %s",
			       req->user->name, t->renewer);
	if (code)
		webhdfs_fail(req, code);
	else
		api_request_run(req,
				client_set_token(TOKEN_RENEW, t->owner,
						 t->number,
						 a->auth->token_life_ms),
				on_renewed);
}

void webhdfs_renew_token(struct api_request *req)
{
	find_named(req, renew_named);
}

static void on_cancelled(struct api_request *req, int code, const void *)
{
	const struct auth_attempt *a = attempt_of(req);

	if (code) {
		token_call_failed(req, code);
		return;
	}
	atomic_fetch_add(a->auth->cancellations, 1);
	webhdfs_done(req, 0);
}

static void cancel_named(struct api_request *req, int code,
			 const struct user *owner)
{
	const struct auth_attempt *a = attempt_of(req);
	const struct delegation_token *t = &a->named;
	const char *name = req->user->name;

	code = check_signature(req, t, code, owner);
	if (!code && strcmp(t->owner, name) != 0 &&
	    strcmp(t->renewer, name) != 0 && !(req->user->rights & USER_ADMIN))
		code = err_set(&req->err, -EACCES,
			       "%s is not authorized to cancel the token",
			       name);
	if (code)
		webhdfs_fail(req, code);
	else
		api_request_run(
			req,
			client_set_token(TOKEN_CANCEL, t->owner, t->number, 0),
			on_cancelled);
}

void webhdfs_cancel_token(struct api_request *req)
{
	find_named(req, cancel_named);
}
