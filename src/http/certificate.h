/*
 * The certificate and private key for HTTPS: http.cert-file and http.key-file.
 *
 * All listeners of a process share one instance.  Its thread reads both files
 * every second, so they may be rewritten, renamed or relinked in any order.  A
 * pair that is unreadable, mismatched or not valid now is reported in the log,
 * and the previous pair stays in use.
 *
 * Call http_certificate_get() from one thread, and not while another thread may
 * put the last reference.  The other functions are thread-safe.
 */
#pragma once

#include "runtime/config/config.h"

struct http_certificate;
struct ssl_st;

/* Decides whether a listener uses HTTPS.  Zeroed options mean plain HTTP. */
struct http_tls_options {
	const struct config *config;
	const char *listener; /* its configuration key, such as "api.s3" */
	/* The process replaces one that has served.  It then starts even with
	 * unusable files, and refuses connections until they are fixed. */
	bool restarted;
};

/* Sets *out to NULL if the listener uses plain HTTP.  May start a thread, so
 * signals that the process reads from a signalfd must already be blocked. */
int http_certificate_get(struct http_certificate **out,
			 const struct http_tls_options *o,
			 struct err *err) MUST_CHECK;
void http_certificate_put(struct http_certificate *c); /* `c` may be NULL */

/* Returns a server's TLS connection with the current pair, or NULL. */
struct ssl_st *http_certificate_new_ssl(struct http_certificate *c);

/* Whether the certificate is valid for this numeric address. */
bool http_certificate_has_ip(struct http_certificate *c, const char *ip);
/* Returns a name in the certificate that is `host` with a domain added, or else
 * `host` if the certificate is valid for it, or NULL.  The caller frees it. */
char *http_certificate_find_name(struct http_certificate *c, const char *host);
