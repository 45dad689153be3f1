/*
 * The certificate authorities that HTTPS clients trust: those of a CA file, or
 * those of the host.
 *
 * The host's are found at run time, because the path that is built into libcurl
 * may be that of another system.  Changed files take effect within a second.
 * While a file is missing or incomplete, its last complete contents stay in
 * use.
 *
 * Any thread may call these functions.
 */
#pragma once

#include <stdint.h>

struct http_trust;
struct ssl_ctx_st;

enum { HTTP_TRUST_PATH_MAX = 96 };

/* `ca_file` is NULL for the host's authorities.  The result is shared, and
 * lives as long as the process. */
struct http_trust *http_trust_get(const char *ca_file);

/* Names the CA file or the host's bundle, for messages. */
const char *http_trust_name(const struct http_trust *t);

/* Gives the value for CURLOPT_CAINFO.  It changes with the authorities. */
void http_trust_path(struct http_trust *t, uint64_t now_ms,
		     char path[HTTP_TRUST_PATH_MAX]);
/* For CURLOPT_SSL_CTX_FUNCTION, which must accompany that path. */
void http_trust_apply(struct http_trust *t, struct ssl_ctx_st *context);

/* Checks the files at once.  Returns whether they have just changed, so that a
 * rejected certificate may be accepted in another attempt. */
bool http_trust_is_changing(struct http_trust *t, uint64_t now_ms);
