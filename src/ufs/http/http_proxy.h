/*
 * Chooses the proxy for each request of a mount and of its token services.
 *
 * The mount's options override the storage.* configuration keys.  If a mount
 * names a proxy, none of those keys apply, so their password never reaches it.
 *
 * An object is used on one loop.  NULL is valid, and means no proxy.
 */
#pragma once

#include "ufs/ufs_option.h"

struct http_proxies;

struct http_proxy {
	char *url;           /* scheme://host:port; safe to show */
	char *authorization; /* the whole header line, or NULL */
	/* The settings that these two came from, for messages. */
	char *url_source, *password_source;
	/* If set, there is no `url`, and requests must fail with this text. */
	char *problem;
	bool is_local; /* It has a loopback address. */
};

/* `prefix`, such as "s3", is that of the options.  Returns 0 or -EINVAL. */
int http_proxies_new(struct http_proxies **out, const struct ufs_options *o,
		     const char *prefix, struct err *err) MUST_CHECK;
struct http_proxies *http_proxies_ref(struct http_proxies *p);
void http_proxies_unref(struct http_proxies *p);

/* Returns NULL for a direct connection.  The result lives as long as `p`, but
 * the next call may replace its `authorization`. */
const struct http_proxy *http_proxies_choose(struct http_proxies *p,
					     const char *url, uint64_t now_ms);

/* Returns advice for a failed direct connection if the environment names a
 * proxy that is not used, or else "".  It begins with a semicolon. */
const char *http_proxies_advice(const struct http_proxies *p);

/*
 * Without TLS, a proxy can answer in place of the server.  These functions
 * recognize such a response by its headers.
 */

/* Returns flags, which the caller combines for all headers. */
unsigned http_proxy_classify(const char *name, const char *value);
/* `reads`: the request was a GET or a HEAD. */
bool http_proxy_has_answered(const struct http_proxies *p, unsigned flags,
			     int status, bool reads);
