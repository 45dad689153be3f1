/*
 * Authenticates WebHDFS requests.
 *
 * The first of these credentials that a request has is used: a delegation token
 * (auth_delegation.c), the Authorization header, user.name, or the
 * hadoop.auth cookie.  If it is invalid, no other is tried.  A client that used
 * neither a token nor the cookie receives the cookie.  The `doas` parameter may
 * then switch to another user.
 *
 * In simple mode, user.name counts without proof.  In local mode, the owner of
 * the client's socket is the proof.  The other modes ignore it.
 *
 * Any web page can make a browser send user.name, and the browser adds its
 * stored name and secret, Kerberos ticket or cookie.  A cross-site request is
 * therefore accepted only with a token.
 *
 * Only user names and secrets are throttled.  Tokens, cookies and Kerberos
 * tickets cannot be guessed, and clients renew them when they are refused.
 *
 * Authentication is asynchronous in two cases: Kerberos runs in the thread
 * pool, and some users and tokens must be looked up at the master.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "api/request/users.h"
#include "api/webhdfs/auth_state.h"
#include "codec/base64.h"
#include "codec/url.h"
#include "http/peer_account.h"
#include "runtime/system/clock.h"

#define LOG_MODULE "api"
#include "runtime/report/log.h"

#define COOKIE "hadoop.auth"

/* Indexed by enum auth_mode.  A cookie records its login method by these names
 * too. */
static const char *const modes[] = { "simple", "local", "secret", "kerberos" };

/* ---- completing the authentication ---- */

/* Sends a single challenge, because Java clients read only one. */
static void auth_finish(struct api_request *req, int code,
			const struct user *user)
{
	const struct auth_attempt *a = attempt_of(req);

	if (code == -ENOKEY || code == -EKEYREJECTED)
		api_response_header(req, "WWW-Authenticate", "%s",
				    a->auth->mode == AUTH_KERBEROS
					    ? "Negotiate"
					    : "Basic realm=\"acached\"");
	req->user = code ? NULL : user;
	/* Report an unknown user as 403.  The Hadoop client hides the message
	 * of a 401, and this message explains the fix. */
	if (code == -ENOENT)
		code = req->err.code = -EACCES;
	a->done(req, code);
}

void auth_complete(struct api_request *req, int code, const struct user *user)
{
	struct auth_attempt *a = attempt_of(req);
	const char *other = webhdfs_text(req, "doas");

	a->authenticated = user;
	if (code || !other || strcmp(other, user->name) == 0) {
		auth_finish(req, code, user);
		return;
	}
	req->agent = user->name;
	req->claimed = other;
	if (!a->by_token && (user->rights & USER_ADMIN))
		users_find(req, USERS_BY_NAME, other, auth_finish);
	else
		auth_finish(
			req,
			err_set(&req->err, -EACCES,
				"User: %s is not allowed to impersonate %s: %s",
				user->name, other,
				a->by_token
					? "a delegation token cannot be used "
					  "with doas"
					: "doas requires the \"admin\" right"),
			NULL);
}

/* ---- the cookie, in Hadoop's format because its clients parse it ---- */

static char *cookie_for(struct api_request *req, const struct user *u,
			enum auth_mode how, uint64_t expires_ms,
			const uint8_t *key)
{
	uint8_t signature[SIGNATURE_LEN];
	struct text t = { 0 };

	text_addf(&t, "u=%s&p=%s&t=%s&e=%" PRIu64, u->name, u->name, modes[how],
		  expires_ms);
	auth_sign(key, u->secret, t.at, t.len, signature);
	text_add(&t, "&s=");
	base64_add(&t, signature, sizeof(signature), true);
	return api_request_own(req, t.at);
}

static void logged_in(struct api_request *req, int code, const struct user *u,
		      enum auth_mode how)
{
	struct keyring keys;

	users_signing_keys(req->api, USERS_KEYS_WEBHDFS, &keys);
	attempt_of(req)->by_name = how == AUTH_SIMPLE;
	if (!code)
		api_response_header(
			req, "Set-Cookie",
			COOKIE "=\"%s\"; Path=/; HttpOnly; SameSite=Strict%s",
			cookie_for(req, u, how, clock_wall_ms() + LOGIN_MS,
				   keyring_active(&keys)),
			req->head.https ? "; Secure" : "");
	keyring_wipe(&keys);
	auth_complete(req, code, u);
}

/* Returns the cookie's value without quotes, or NULL if there is none. */
static char *cookie_of(struct api_request *req)
{
	const char *at = api_request_header(req, "Cookie");

	for (; at; at = strchr(at, ';')) {
		at += strspn(at, "; ");
		if (strncmp(at, COOKIE "=", strlen(COOKIE "=")) != 0)
			continue;
		at += strlen(COOKIE "=");
		at += *at == '"';
		return api_request_own(req, mem_strn(at, strcspn(at, "\";")));
	}
	return NULL;
}

/* A cookie issued for an unverified name is valid only in simple mode. */
static bool cookie_is_signed(struct api_request *req, const struct user *u,
			     uint64_t expires_ms, const uint8_t *key)
{
	struct auth_attempt *a = attempt_of(req);
	const char *expected;

	for (unsigned how = a->auth->mode == AUTH_SIMPLE ? AUTH_SIMPLE
							 : AUTH_LOCAL;
	     how < ARRAY_SIZE(modes); how++) {
		expected = cookie_for(req, u, how, expires_ms, key);
		a->by_name = how == AUTH_SIMPLE;
		if (strlen(expected) == strlen(a->cookie) &&
		    secret_equal(expected, a->cookie, strlen(expected)))
			return true;
	}
	return false;
}

static bool cookie_is_valid(struct api_request *req, const struct user *u,
			    uint64_t expires_ms)
{
	struct keyring keys;
	bool valid = false;

	users_signing_keys(req->api, USERS_KEYS_WEBHDFS, &keys);
	for (unsigned i = 0; i < keys.n && !valid; i++)
		valid = cookie_is_signed(req, u, expires_ms, keys.keys[i]);
	keyring_wipe(&keys);
	return valid;
}

static void on_cookie_user(struct api_request *req, int code,
			   const struct user *u)
{
	const char *end = strstr(attempt_of(req)->cookie, "&e=");
	const uint64_t expires_ms = end ? strtoull(end + 3, NULL, 10) : 0;

	if (!code && expires_ms <= clock_wall_ms())
		code = -ENOENT;
	if (!code && !cookie_is_valid(req, u, expires_ms)) {
		if (auth_retry_with_fresh_users(req))
			return;
		code = -ENOENT;
	}
	if (code == -ENOENT) {
		api_response_header(req, "Set-Cookie",
				    COOKIE "=; Path=/; Max-Age=0");
		code = err_set(&req->err, -EKEYREJECTED,
			       "the cookie " COOKIE
			       " is invalid or has expired; log in again");
	}
	auth_complete(req, code, u);
}

static void by_cookie(struct api_request *req, const char *cookie)
{
	const char *name = cookie + strlen("u=");

	attempt_of(req)->cookie = cookie;
	req->claimed = api_request_own(req, mem_strn(name, strcspn(name, "&")));
	users_find(req, USERS_BY_NAME, req->claimed, on_cookie_user);
}

/* ---- user name, secret and Kerberos ---- */

/* Detects possible DNS rebinding: whether the Host header has a name that a
 * third party could point at this gateway.  A browser would then treat the
 * gateway as part of that party's site. */
static bool is_foreign_name(struct api_request *req, const char *host)
{
	const char *name =
		api_request_own(req, mem_strn(host, strcspn(host, ":")));
	const char *dot = strrchr(name, '.');
	char ours[HOST_NAME_MAX + 1] = "";

	if (!dot || strcasecmp(dot, ".localhost") == 0 ||
	    inet_pton(AF_INET, name, &(struct in_addr){ 0 }) == 1)
		return false;
	gethostname(ours, sizeof(ours) - 1);
	return strcasecmp(name, ours) != 0;
}

#define NAME_REFUSED                                                          \
	"user.name=%s alone counts only from that user's own account on the " \
	"gateway's host, but %s; authenticate with the user's secret or a "   \
	"delegation token, or set api.webhdfs-auth"

/* Root and the gateway's account can read the cluster's keys anyway. */
static int check_account(struct api_request *req, const struct user *u)
{
	const uid_t uid = attempt_of(req)->account;

	if (uid == u->uid || uid == 0 || uid == geteuid())
		return 0;
	return err_set(&req->err, -EACCES, NAME_REFUSED, u->name,
		       api_request_printf(req, "the client has uid %u", uid));
}

static void on_named(struct api_request *req, int code, const struct user *u)
{
	const enum auth_mode mode = attempt_of(req)->auth->mode;

	if (!code && mode == AUTH_LOCAL)
		code = check_account(req, u);
	logged_in(req, code, code ? NULL : u, mode);
}

static void by_name(struct api_request *req)
{
	const struct auth_attempt *a = attempt_of(req);
	const char *host = api_request_header(req, "Host");

	if ((a->auth->on_loopback || a->has_account) && host &&
	    is_foreign_name(req, host))
		auth_complete(req,
			      err_set(&req->err, -EACCES,
				      "user.name alone is not accepted for the "
				      "host name %s; connect to localhost, or "
				      "authenticate with a secret",
				      host),
			      NULL);
	else
		users_find(req, USERS_BY_NAME, req->claimed, on_named);
}

static void on_secret(struct api_request *req, int code)
{
	logged_in(req, code, req->user, AUTH_SECRET);
}

static ssize_t negotiate(struct task *t)
{
	struct auth_attempt *a = container_of(t, struct auth_attempt, task);

	return spnego_accept(a->auth->keytab, a->negotiate, &a->client,
			     &a->err);
}

static void on_principal(struct api_request *req, int code,
			 const struct user *u)
{
	logged_in(req, code, u, AUTH_KERBEROS);
}

static void on_negotiated(struct task *t)
{
	struct auth_attempt *a = container_of(t, struct auth_attempt, task);
	struct api_request *req = a->request;

	req->claimed = api_request_own(req, a->client.principal);
	api_request_own(req, a->client.name);
	api_request_own(req, a->client.reply);
	if (t->status) {
		req->err = a->err;
		auth_complete(req, (int)t->status, NULL);
		return;
	}
	if (a->client.reply)
		api_response_header(req, "WWW-Authenticate", "Negotiate %s",
				    a->client.reply);
	users_find(req, USERS_BY_NAME, a->client.name, on_principal);
}

/* ---- starting the authentication ---- */

static int require_credentials(struct api_request *req, enum auth_mode mode)
{
	static const char *const wanted[] = {
		"user.name=NAME",
		("user.name=NAME on the gateway's host, a user name and secret "
		 "(HTTP Basic), or a delegation token"),
		"a user name and secret (HTTP Basic), or a delegation token",
		("Kerberos, a user name and secret (HTTP Basic), or a "
		 "delegation token"),
	};

	if (mode == AUTH_LOCAL && req->claimed)
		return err_set(&req->err, -EACCES, NAME_REFUSED, req->claimed,
			       "sock_diag(7) shows no such client there");
	return err_set(&req->err, -ENOKEY, "Authentication required: %s",
		       wanted[mode]);
}

static void auth_begin(struct api_request *req, int code)
{
	struct auth_attempt *a = attempt_of(req);
	const enum auth_mode mode = a->auth->mode;
	const char *token = webhdfs_text(req, "delegation"), *cookie;

	if (!token) /* the HttpFS client uses a header */
		token = api_request_header(req, "X-Hadoop-Delegation-Token");
	req->claimed = webhdfs_text(req, "user.name");
	a->negotiate = users_credentials(req, "Negotiate");
	if (code)
		auth_complete(req, code, NULL);
	else if (token)
		auth_by_token(req, token);
	else if (api_request_is_cross_site(req))
		auth_complete(req,
			      err_set(&req->err, -EACCES,
				      "a cross-site request requires a "
				      "delegation token"),
			      NULL);
	else if (users_credentials(req, "Basic"))
		users_authenticate(req, on_secret);
	else if (mode == AUTH_KERBEROS && a->negotiate)
		workpool_submit(req->api->pool, req->api->loop, &a->task,
				negotiate, on_negotiated);
	else if ((mode == AUTH_SIMPLE || a->has_account) && req->claimed)
		by_name(req);
	else if ((cookie = cookie_of(req)) && strncmp(cookie, "u=", 2) == 0)
		by_cookie(req, cookie);
	else
		auth_complete(req, require_credentials(req, mode), NULL);
}

bool auth_retry_with_fresh_users(struct api_request *req)
{
	struct auth_attempt *a = attempt_of(req);

	if (a->refreshed)
		return false;
	a->refreshed = true;
	req->err = (struct err){ 0 };
	users_refresh(req, auth_begin);
	return true;
}

void webhdfs_authenticate(struct webhdfs_auth *auth, struct api_request *req,
			  const struct http_exchange *ex, api_request_fn done)
{
	struct auth_attempt *a = api_request_own(req, mem_alloc(sizeof(*a)));

	a->auth = auth;
	a->request = req;
	a->done = done;
	a->has_account = auth->mode == AUTH_LOCAL &&
			 webhdfs_text(req, "user.name") &&
			 !http_peer_account(ex, &a->account);
	webhdfs_of(req)->identity = a;
	/* A token lasts for days, so reload the users first to avoid signing it
	 * with revoked keys. */
	if (webhdfs_of(req)->op->is_token_op)
		auth_retry_with_fresh_users(req);
	else
		auth_begin(req, 0);
}

/* ---- startup ---- */

static int check_settings(const struct webhdfs_auth *auth, struct err *err)
{
	if (auth->token_life_ms == 0)
		return err_set(err, -EINVAL,
			       "api.webhdfs-token-life is 0, so tokens would "
			       "expire immediately; set a positive duration");
	if (auth->mode != AUTH_KERBEROS && auth->keytab[0])
		return err_set(err, -EINVAL,
			       "api.webhdfs-keytab is set, but Kerberos is not "
			       "enabled; set api.webhdfs-auth=kerberos");
	if (auth->mode != AUTH_KERBEROS)
		return 0;
	if (!auth->keytab[0])
		return err_set(err, -EINVAL,
			       "Kerberos needs api.webhdfs-keytab; set it to a "
			       "keytab for the principal HTTP/HOST");
	if (spnego_check_keytab(auth->keytab, err))
		return err_wrap(err, -EINVAL,
				"api.webhdfs-keytab %s must contain keys for "
				"the principal HTTP/HOST",
				auth->keytab);
	return 0;
}

struct webhdfs_auth *webhdfs_auth_new(struct api *api, const char *address,
				      struct err *err)
{
	const struct config *c = api->env->config;
	struct webhdfs_auth *auth = mem_alloc(sizeof(*auth));
	char *url;

	auth->api = api;
	auth->keytab = c->api_webhdfs_keytab;
	auth->token_life_ms = c->api_webhdfs_token_life;
	for (unsigned mode = 0; mode < ARRAY_SIZE(modes); mode++)
		if (strcmp(c->api_webhdfs_auth, modes[mode]) == 0)
			auth->mode = mode;
	if (check_settings(auth, err)) {
		free(auth);
		return NULL;
	}
	map_init(&auth->valid_tokens);
	auth->cancellations = mem_alloc(sizeof(*auth->cancellations));
	url = mem_printf("http://%s", address);
	auth->on_loopback = url_is_private(url);
	if (auth->mode == AUTH_SIMPLE && !auth->on_loopback)
		log_warn("WebHDFS does not verify user names",
			 "address=%s why=\"any client that can connect can act "
			 "as any user; set api.webhdfs-auth to kerberos or "
			 "secret\"",
			 address);
	free(url);
	return auth;
}

struct webhdfs_auth *webhdfs_auth_share(const struct webhdfs_auth *first,
					struct api *api)
{
	struct webhdfs_auth *auth = mem_copy(first, sizeof(*auth));

	auth->api = api;
	map_init(&auth->valid_tokens);
	return auth;
}
