/*
 * Admits a request by the first of these that it has: a delegation token
 * (auth_delegation.c), the field Authorization, user.name where a name is
 * believed, the cookie hadoop.auth.  If that one is wrong no other is tried.
 * Who has not come by a token or the cookie is given the cookie.  Then `doas`
 * may put another user in its place.
 *
 * Any web page can have a browser send a bare name, and the browser adds the
 * secret, the ticket or the cookie that it has.  So of what a page may have
 * asked only a token counts.
 *
 * What costs time: Kerberos, which runs on the pool, and a user or a token that
 * the master has to be asked about.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "api/visit/users.h"
#include "api/webhdfs/auth_state.h"
#include "codec/base64.h"
#include "codec/url.h"

#define LOG_MODULE "api"
#include "runtime/log.h"

#define COOKIE "hadoop.auth"

/* By enum auth_mode; also the words for how a cookie was earned. */
static const char *const modes[] = { "simple", "secret", "kerberos" };

uint64_t auth_now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* ---- the end of an admission ---- */

/* Java looks at one challenge only. */
static void admission_end(struct visit *v, int code, const struct user *user)
{
	const struct admission *a = admission_of(v);

	if (code == -ENOKEY || code == -EKEYREJECTED)
		visit_field(v, "WWW-Authenticate", "%s",
			    a->auth->mode == AUTH_KERBEROS
				    ? "Negotiate"
				    : "Basic realm=\"acached\"");
	v->user = code ? NULL : user;
	/* Of a 401 Hadoop's client shows no sentence, and this one tells the
	 * mend. */
	if (code == -ENOENT)
		code = v->err.code = -EACCES;
	a->done(v, code);
}

void auth_proved(struct visit *v, int code, const struct user *user)
{
	struct admission *a = admission_of(v);
	const char *other = webhdfs_text(v, "doas");

	a->proved = user;
	if (code || !other || strcmp(other, user->name) == 0) {
		admission_end(v, code, user);
		return;
	}
	v->agent = user->name;
	v->claimed = other;
	if (!a->by_token && (user->rights & USER_ADMIN))
		users_find(v, USERS_BY_NAME, other, admission_end);
	else
		admission_end(
			v,
			err_set(&v->err, -EACCES,
				"User: %s is not allowed to impersonate %s: %s",
				user->name, other,
				a->by_token ? "a token is for its owner only"
					    : "that needs the right admin"),
			NULL);
}

/* ---- the cookie: Hadoop's clients read it, so it has their fields ---- */

static char *cookie_for(struct visit *v, const struct user *u,
			enum auth_mode how, uint64_t expires_ms)
{
	uint8_t signature[SIGNATURE_LEN];
	struct text t = { 0 };

	text_addf(&t, "u=%s&p=%s&t=%s&e=%" PRIu64, u->name, u->name, modes[how],
		  expires_ms);
	auth_sign(admission_of(v)->auth->key, u->secret, t.at, t.len,
		  signature);
	text_add(&t, "&s=");
	base64_add(&t, signature, sizeof(signature), true);
	return visit_own(v, t.at);
}

static void logged_in(struct visit *v, int code, const struct user *u,
		      enum auth_mode how)
{
	admission_of(v)->by_name = how == AUTH_SIMPLE;
	if (!code)
		visit_field(v, "Set-Cookie",
			    COOKIE "=\"%s\"; Path=/; HttpOnly; SameSite=Strict",
			    cookie_for(v, u, how, auth_now_ms() + LOGIN_MS));
	auth_proved(v, code, u);
}

/* Its value without quotes; NULL: the request has none. */
static char *cookie_of(struct visit *v)
{
	const char *at = visit_header(v, "Cookie");

	for (; at; at = strchr(at, ';')) {
		at += strspn(at, "; ");
		if (strncmp(at, COOKIE "=", strlen(COOKIE "=")) != 0)
			continue;
		at += strlen(COOKIE "=");
		at += *at == '"';
		return visit_own(v, mem_strn(at, strcspn(at, "\";")));
	}
	return NULL;
}

/* One that was earned by a bare name counts only where a bare name does. */
static bool cookie_is_right(struct visit *v, const struct user *u,
			    uint64_t expires_ms)
{
	struct admission *a = admission_of(v);
	const char *right;

	for (unsigned how = a->auth->mode == AUTH_SIMPLE ? AUTH_SIMPLE
							 : AUTH_SECRET;
	     how < ARRAY_SIZE(modes); how++) {
		right = cookie_for(v, u, how, expires_ms);
		a->by_name = how == AUTH_SIMPLE;
		if (strlen(right) == strlen(a->cookie) &&
		    secret_equal(right, a->cookie, strlen(right)))
			return true;
	}
	return false;
}

static void on_cookie_user(struct visit *v, int code, const struct user *u)
{
	const char *end = strstr(admission_of(v)->cookie, "&e=");
	const uint64_t expires_ms = end ? strtoull(end + 3, NULL, 10) : 0;

	if (!code && expires_ms <= auth_now_ms())
		code = -ENOENT;
	if (!code && !cookie_is_right(v, u, expires_ms)) {
		if (auth_tries_again(v))
			return;
		code = -ENOENT;
	}
	if (code == -ENOENT) {
		visit_field(v, "Set-Cookie", COOKIE "=; Path=/; Max-Age=0");
		code = err_set(&v->err, -EKEYREJECTED,
			       "the cookie " COOKIE " is wrong or too old: "
			       "log in again");
	}
	auth_proved(v, code, u);
}

static void by_cookie(struct visit *v, const char *cookie)
{
	const char *name = cookie + strlen("u=");

	admission_of(v)->cookie = cookie;
	v->claimed = visit_own(v, mem_strn(name, strcspn(name, "&")));
	users_find(v, USERS_BY_NAME, v->claimed, on_cookie_user);
}

/* ---- a name, a secret, Kerberos ---- */

/* Whether the owner of some domain can have made the name in the field Host
 * stand for our address.  A browser then takes us for the site of its pages. */
static bool is_foreign_name(struct visit *v, const char *host)
{
	const char *name = visit_own(v, mem_strn(host, strcspn(host, ":")));
	const char *dot = strrchr(name, '.');
	char ours[HOST_NAME_MAX + 1] = "";

	if (!dot || strcasecmp(dot, ".localhost") == 0 ||
	    inet_pton(AF_INET, name, &(struct in_addr){ 0 }) == 1)
		return false;
	gethostname(ours, sizeof(ours) - 1);
	return strcasecmp(name, ours) != 0;
}

static void on_named(struct visit *v, int code, const struct user *u)
{
	logged_in(v, code, u, AUTH_SIMPLE);
}

static void by_name(struct visit *v)
{
	const char *host = visit_header(v, "Host");

	if (admission_of(v)->auth->on_loopback && host &&
	    is_foreign_name(v, host))
		auth_proved(v,
			    err_set(&v->err, -EACCES,
				    "a bare name is not believed at %s: call "
				    "this host localhost, or give a secret",
				    host),
			    NULL);
	else
		users_find(v, USERS_BY_NAME, v->claimed, on_named);
}

static void on_secret(struct visit *v, int code)
{
	logged_in(v, code, v->user, AUTH_SECRET);
}

static ssize_t negotiate(struct task *t)
{
	struct admission *a = container_of(t, struct admission, task);

	return spnego_accept(a->auth->keytab, a->negotiate, &a->client,
			     &a->err);
}

static void on_principal(struct visit *v, int code, const struct user *u)
{
	logged_in(v, code, u, AUTH_KERBEROS);
}

static void on_negotiated(struct task *t)
{
	struct admission *a = container_of(t, struct admission, task);
	struct visit *v = a->visit;

	v->claimed = visit_own(v, a->client.principal);
	visit_own(v, a->client.name);
	visit_own(v, a->client.reply);
	if (t->status) {
		v->err = a->err;
		auth_proved(v, (int)t->status, NULL);
		return;
	}
	if (a->client.reply)
		visit_field(v, "WWW-Authenticate", "Negotiate %s",
			    a->client.reply);
	users_find(v, USERS_BY_NAME, a->client.name, on_principal);
}

/* ---- the beginning of an admission ---- */

static int ask_who(struct visit *v, enum auth_mode mode)
{
	static const char *const wanted[] = {
		"user.name=NAME",
		"a user's name and secret by HTTP Basic, or a delegation token",
		("Kerberos, a user's name and secret by HTTP Basic, or a "
		 "delegation token"),
	};

	return err_set(&v->err, -ENOKEY, "Authentication required: %s",
		       wanted[mode]);
}

static void admission_begin(struct visit *v, int code)
{
	struct admission *a = admission_of(v);
	const enum auth_mode mode = a->auth->mode;
	const char *token = webhdfs_text(v, "delegation"), *cookie;

	if (!token) /* as the client of HttpFS sends it */
		token = visit_header(v, "X-Hadoop-Delegation-Token");
	v->claimed = webhdfs_text(v, "user.name");
	a->negotiate = users_credentials(v, "Negotiate");
	if (code)
		auth_proved(v, code, NULL);
	else if (token)
		auth_by_token(v, token);
	else if (visit_is_from_elsewhere(v))
		auth_proved(v,
			    err_set(&v->err, -EACCES,
				    "a page of another site needs a delegation "
				    "token"),
			    NULL);
	else if (users_credentials(v, "Basic"))
		users_admit(v, on_secret);
	else if (mode == AUTH_KERBEROS && a->negotiate)
		workpool_submit(v->api->pool, v->api->loop, &a->task, negotiate,
				on_negotiated);
	else if (mode == AUTH_SIMPLE && v->claimed)
		by_name(v);
	else if ((cookie = cookie_of(v)) && strncmp(cookie, "u=", 2) == 0)
		by_cookie(v, cookie);
	else
		auth_proved(v, ask_who(v, mode), NULL);
}

bool auth_tries_again(struct visit *v)
{
	struct admission *a = admission_of(v);

	if (a->refreshed)
		return false;
	a->refreshed = true;
	v->err = (struct err){ 0 };
	users_refresh(v, admission_begin);
	return true;
}

void webhdfs_admit(struct webhdfs_auth *auth, struct visit *v, visit_fn done)
{
	struct admission *a = visit_own(v, mem_alloc(sizeof(*a)));

	a->auth = auth;
	a->visit = v;
	a->done = done;
	webhdfs_of(v)->identity = a;
	/* A token lasts for days, so it is not made of keys that have ended. */
	if (webhdfs_of(v)->op->of_tokens)
		auth_tries_again(v);
	else
		admission_begin(v, 0);
}

/* ---- the start ---- */

static int check_settings(const struct webhdfs_auth *auth, struct err *err)
{
	if (auth->token_life_ms == 0)
		return err_set(err, -EINVAL,
			       "api.webhdfs-token-life is 0: no token would "
			       "be of use");
	if (auth->mode != AUTH_KERBEROS && auth->keytab[0])
		return err_set(err, -EINVAL,
			       "api.webhdfs-keytab is set, and nobody would be "
			       "asked for Kerberos: set "
			       "api.webhdfs-auth=kerberos");
	if (auth->mode != AUTH_KERBEROS)
		return 0;
	if (!auth->keytab[0])
		return err_set(err, -EINVAL,
			       "Kerberos needs api.webhdfs-keytab, with the "
			       "keys of HTTP/HOST");
	if (spnego_check_keytab(auth->keytab, err))
		return err_wrap(err, -EINVAL,
				"api.webhdfs-keytab %s has to have the keys of "
				"HTTP/HOST",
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
	map_init(&auth->alive);
	secret_derive(api->identity->key, "webhdfs", auth->key);
	url = mem_printf("http://%s", address);
	auth->on_loopback = url_is_private(url);
	if (auth->mode == AUTH_SIMPLE && !auth->on_loopback)
		log_warn("WebHDFS believes any user name",
			 "address=%s why=\"whoever reaches it can be any user; "
			 "set api.webhdfs-auth to kerberos or secret\"",
			 address);
	free(url);
	return auth;
}
