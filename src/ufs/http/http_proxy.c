/*
 * Reads the proxy settings of a mount from its options, the configuration and
 * the environment.  No message repeats a value, which may contain a password.
 */
#include "ufs/http/http_proxy.h"

#include <curl/curl.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/text.h"
#include "codec/url.h"
#include "runtime/config/config.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/secret.h"
#include "ufs/http/no_proxy.h"

#define LOOPBACK "localhost,127.0.0.0/8,::1"
#define METADATA \
	"169.254.0.0/16,fe80::/10,fd00:ec2::/32,metadata.google.internal"

enum { REREAD_MS = 1000, MAX_PASSWORD_FILE = 4096 };

struct http_proxies {
	unsigned references;
	struct http_proxy by_scheme[2]; /* for http and https URLs */
	struct text no_proxy;
	char *advice;
	bool web_server; /* the storage's own responses may be HTML pages */

	/* Set if the password is in storage.proxy-password-file. */
	const struct config *config;
	uint64_t reread_ms;

	struct text last_origin;
	bool last_is_direct;
};

static const char *const variables[][2] = {
	{ "http_proxy", "HTTP_PROXY" },
	{ "https_proxy", "HTTPS_PROXY" },
	{ "all_proxy", "ALL_PROXY" },
	{ "no_proxy", "NO_PROXY" },
};
enum { HTTP_VARIABLE, HTTPS_VARIABLE, ALL_VARIABLE, NO_PROXY_VARIABLE };

/* Returns the value or NULL, and the spelling that is set in *name. */
static const char *proxy_variable(unsigned which, const char **name)
{
	const char *value;

	for (unsigned i = 0; i < 2; i++) {
		*name = variables[which][i];
		value = getenv(*name);
		if (value && value[0])
			return value;
	}
	return NULL;
}

static const char *proxy_option(const struct ufs_options *o, const char *prefix,
				const char *name)
{
	char key[64];

	snprintf(key, sizeof(key), "%s.%s", prefix, name);
	return ufs_option_text(o, key, NULL);
}

static void free_secret(char *s)
{
	if (s)
		secret_wipe(s, strlen(s));
	free(s);
}

/* ---- one proxy ---- */

/* Curl's own options for credentials would percent-decode them. */
static void proxy_set_login(struct http_proxy *x, const char *user,
			    const char *password)
{
	static const char name[] = "Proxy-Authorization: Basic ";
	char *pair = mem_printf("%s:%s", user, password ? password : "");

	free_secret(x->authorization);
	x->authorization = mem_alloc(sizeof(name) + 4 * (strlen(pair) / 3 + 1));
	EVP_EncodeBlock((uint8_t *)stpcpy(x->authorization, name),
			(uint8_t *)pair, (int)strlen(pair));
	free_secret(pair);
}

/* Takes USER[:PASSWORD] of a URL. */
static void proxy_take_login(struct http_proxy *x, char *login)
{
	char *user = strsep(&login, ":");

	user[text_decode(user, strlen(user), false)] = '\0';
	if (login)
		login[text_decode(login, strlen(login), false)] = '\0';
	proxy_set_login(x, user, login);
}

/* Leaves x->url NULL if `server` is not HOST[:PORT]. */
static void proxy_set_url(struct http_proxy *x, const char *scheme,
			  const char *server, const char *given_port)
{
	char *url = mem_printf("%s://%s", scheme, server);
	char *host = NULL, *port = NULL;
	CURLU *u = curl_url();

	if (strlen(url_path(url)) <= 1 &&
	    !curl_url_set(u, CURLUPART_URL, url, 0) &&
	    !(given_port && curl_url_set(u, CURLUPART_PORT, given_port, 0)) &&
	    !curl_url_get(u, CURLUPART_HOST, &host, 0) &&
	    !curl_url_get(u, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT))
		x->url = mem_printf("%s://%s:%s", scheme, host, port);
	curl_free(host);
	curl_free(port);
	curl_url_cleanup(u);
	free(url);
}

/* Whether a proxy of any kind is on this host.  `text` is its URL. */
static bool proxy_is_local(const char *text)
{
	const char *at = strrchr(text, '@'), *slashes = strstr(text, "://");
	char *url = mem_printf("http://%s", at        ? at + 1
					    : slashes ? slashes + 3
						      : text);
	const bool local = no_proxy_matches(LOOPBACK, url);

	free(url);
	return local;
}

static void proxy_close(struct http_proxy *x)
{
	free(x->url);
	free_secret(x->authorization);
	free(x->url_source);
	free(x->password_source);
	free(x->problem);
	*x = (struct http_proxy){ 0 };
}

/* Passwords are often not encoded, so they extend to the last `@`. */
static int proxy_parse(struct http_proxy *x, const char *value,
		       const char *port, const char *source, struct err *err)
{
	char *text = textfile_trimmed(value);
	const size_t len = strlen(text);
	char *rest = url_is_web(text) ? strstr(text, "://") + 3 : text;
	char *at = strrchr(rest, '@');

	x->url_source = mem_str(source);
	x->is_local = proxy_is_local(text);
	if (url_is_web(text) || url_path(text) == text)
		proxy_set_url(x, url_is_https(text) ? "https" : "http",
			      at ? at + 1 : rest, port);
	if (at) {
		*at = '\0';
		proxy_take_login(x, rest);
	}
	secret_wipe(text, len);
	free(text);
	return x->url ? 0
		      : err_set(err, -EINVAL,
				"%s does not name an HTTP proxy; expected "
				"[http[s]://]HOST[:PORT]",
				source);
}

/* ---- the settings ---- */

static int proxies_read_password(struct http_proxies *p, struct err *err)
{
	const char *path = p->config->storage_proxy_password_file, *line;
	struct textfile f;
	int rv = 0;

	if (textfile_open(&f, path, MAX_PASSWORD_FILE, err))
		return err_wrap(err, -EINVAL, "storage.proxy-password-file");
	line = textfile_line(&f);
	if (!line || !line[0])
		rv = err_set(err, -EINVAL,
			     "storage.proxy-password-file: %s has no password "
			     "in its first line",
			     path);
	for (unsigned i = 0; i < 2 && !rv; i++)
		proxy_set_login(&p->by_scheme[i], p->config->storage_proxy_user,
				line);
	textfile_close(&f);
	return rv;
}

/* In these functions `c` is NULL if the keys do not apply. */
static int proxies_load_login(struct http_proxies *p,
			      const struct ufs_options *o, const char *prefix,
			      const struct config *c, struct err *err)
{
	/* hdfs.proxy-user is the user that Hadoop impersonates. */
	const char *user_option =
		strcmp(prefix, "hdfs") == 0 ? "http-proxy-user" : "proxy-user";
	const char *user = proxy_option(o, prefix, user_option);
	const char *password = proxy_option(o, prefix, "proxy-password");
	const bool by_keys = c && !user;

	if (password && !user)
		return err_set(err, -EINVAL, "%s.proxy-password requires %s.%s",
			       prefix, prefix, user_option);
	if (by_keys && c->storage_proxy_user[0])
		user = c->storage_proxy_user;
	for (struct http_proxy *x = p->by_scheme; x < p->by_scheme + 2; x++) {
		if (x->authorization && !user)
			x->password_source = mem_printf(
				"the user and password in %s", x->url_source);
		else if (by_keys)
			x->password_source =
				mem_str("storage.proxy-user and "
					"storage.proxy-password-file");
		else
			x->password_source =
				mem_printf("%s.%s and %s.proxy-password",
					   prefix, user_option, prefix);
		if (user)
			proxy_set_login(x, user, password);
	}
	if (!by_keys || !c->storage_proxy_password_file[0])
		return 0;
	p->config = c;
	return proxies_read_password(p, err);
}

/* Many programs ignore all_proxy, which often names a SOCKS proxy.  So requests
 * go directly if it is of no use. */
static void proxies_load_fallback(struct http_proxies *p, struct http_proxy *x)
{
	const char *name, *value = proxy_variable(ALL_VARIABLE, &name);
	struct err err;

	if (!value || !proxy_parse(x, value, NULL, name, &err))
		return;
	proxy_close(x);
	if (!p->advice)
		p->advice = mem_printf("; %s", err.msg);
}

/* A bad value fails only the requests that would use it. */
static void proxies_load_environment(struct http_proxies *p)
{
	const char *name, *value = proxy_variable(NO_PROXY_VARIABLE, &name);
	struct err err;

	if (value)
		text_addf(&p->no_proxy, ",%s", value);
	for (unsigned i = 0; i < 2; i++) {
		struct http_proxy *x = &p->by_scheme[i];

		value = proxy_variable(i, &name);
		if (!value)
			proxies_load_fallback(p, x);
		else if (proxy_parse(x, value, NULL, name, &err))
			x->problem = mem_str(err.msg);
	}
}

static int proxies_load(struct http_proxies *p, const struct ufs_options *o,
			const char *prefix, struct err *err)
{
	const char *value = proxy_option(o, prefix, "proxy"), *name;
	const char *no_proxy = proxy_option(o, prefix, "no-proxy");
	const char *port = value ? proxy_option(o, prefix, "proxy-port") : NULL;
	const struct config *c = value ? NULL : config_in_use();
	char source[32];
	int rv = 0;

	if (!value)
		value = c ? c->storage_proxy : "";
	if (!no_proxy)
		no_proxy = c ? c->storage_no_proxy : "";
	if (!value[0] && (proxy_variable(HTTPS_VARIABLE, &name) ||
			  proxy_variable(HTTP_VARIABLE, &name) ||
			  proxy_variable(ALL_VARIABLE, &name)))
		p->advice = mem_printf("; to use the proxy in %s, set the "
				       "option %s.proxy=environment or the key "
				       "storage.proxy=environment",
				       name, prefix);
	if (!value[0] || strcasecmp(value, "none") == 0)
		return 0;
	text_addf(&p->no_proxy, METADATA ",%s", no_proxy);
	snprintf(source, sizeof(source), "%s.proxy", c ? "storage" : prefix);
	if (strcasecmp(value, "environment") == 0)
		proxies_load_environment(p);
	else
		for (unsigned i = 0; i < 2 && !rv; i++)
			rv = proxy_parse(&p->by_scheme[i], value, port, source,
					 err);
	return rv ? rv : proxies_load_login(p, o, prefix, c, err);
}

int http_proxies_new(struct http_proxies **out, const struct ufs_options *o,
		     const char *prefix, struct err *err)
{
	struct http_proxies *p = mem_alloc(sizeof(*p));

	p->references = 1;
	p->web_server = strcmp(prefix, "http") == 0;
	if (proxies_load(p, o, prefix, err)) {
		http_proxies_unref(p);
		return -EINVAL;
	}
	*out = p;
	return 0;
}

struct http_proxies *http_proxies_ref(struct http_proxies *p)
{
	if (p)
		p->references++;
	return p;
}

void http_proxies_unref(struct http_proxies *p)
{
	if (!p || --p->references)
		return;
	for (unsigned i = 0; i < 2; i++)
		proxy_close(&p->by_scheme[i]);
	text_close(&p->no_proxy);
	text_close(&p->last_origin);
	free(p->advice);
	free(p);
}

/* ---- requests ---- */

const struct http_proxy *http_proxies_choose(struct http_proxies *p,
					     const char *url, uint64_t now_ms)
{
	const struct http_proxy *x =
		p ? &p->by_scheme[url_is_https(url)] : NULL;
	struct err ignored; /* The earlier password stays. */

	if (!x || !(x->url || x->problem))
		return NULL;
	if (!p->last_origin.len || !url_same_origin(p->last_origin.at, url)) {
		text_clear(&p->last_origin);
		text_addn(&p->last_origin, url, (size_t)(url_path(url) - url));
		/* Requests for this host may carry tokens without TLS, so they
		 * must not leave it. */
		p->last_is_direct =
			no_proxy_matches(p->no_proxy.at, url) ||
			(no_proxy_matches(LOOPBACK, url) && !x->is_local);
	}
	if (p->last_is_direct)
		return NULL;
	if (p->config && now_ms >= p->reread_ms) {
		p->reread_ms = now_ms + REREAD_MS;
		proxies_read_password(p, &ignored);
	}
	return x;
}

const char *http_proxies_advice(const struct http_proxies *p)
{
	return p && p->advice ? p->advice : "";
}

/* ---- responses ---- */

enum { BY_PROXY = 1, BY_STORAGE = 2, HAS_ETAG = 4, IS_HTML = 8, IS_TEXT = 16 };

unsigned http_proxy_classify(const char *name, const char *value)
{
	static const struct {
		const char *name_start, *value_part;
		unsigned flag;
	} signs[] = {
		{ "Proxy-Status", "error=", BY_PROXY }, /* RFC 9209 */
		{ "X-Squid-Error", "", BY_PROXY },
		{ "Server", "tinyproxy", BY_PROXY },
		{ "x-amz", "", BY_STORAGE },
		{ "x-ms-", "", BY_STORAGE },
		{ "x-goog-", "", BY_STORAGE },
		{ "x-guploader-", "", BY_STORAGE },
		{ "x-oss-", "", BY_STORAGE },
		{ "x-cos-", "", BY_STORAGE },
		{ "x-obs-", "", BY_STORAGE },
		{ "ETag", "", HAS_ETAG },
		{ "Content-Type", "text/html", IS_HTML },
		{ "Content-Type", "text/plain", IS_TEXT },
	};

	for (size_t i = 0; i < ARRAY_SIZE(signs); i++)
		if (strncasecmp(name, signs[i].name_start,
				strlen(signs[i].name_start)) == 0 &&
		    strcasestr(value, signs[i].value_part))
			return signs[i].flag;
	return 0;
}

bool http_proxy_has_answered(const struct http_proxies *p, unsigned flags,
			     int status, bool reads)
{
	if (status == 407 || status == 511 || (flags & BY_PROXY))
		return true;
	if (p->web_server || (flags & BY_STORAGE))
		return false;
	/* Only success and "not found" could do harm.  A storage's API reports
	 * neither with a page for people, but an object may be such a page. */
	if (status == 404)
		return flags & (IS_HTML | IS_TEXT);
	return status / 100 == 2 && (flags & IS_HTML) &&
	       !(reads && (flags & HAS_ETAG));
}
