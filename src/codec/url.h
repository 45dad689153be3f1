/*
 * Inspects the scheme, origin and path of absolute URLs.  Percent-encoding is
 * not decoded.
 */
#pragma once

bool url_is_https(const char *url);
/* Returns whether the URL begins with http:// or https://. */
bool url_is_web(const char *url);

/* Returns the part after the host and port, or all of `url` if it has no
 * scheme. */
const char *url_path(const char *url);

/* Returns the start of the host and port, which end at url_path(). */
const char *url_host(const char *url);

/* Returns whether scheme, host and port are equal; false when in doubt. */
bool url_same_origin(const char *a, const char *b);

/* Returns whether it is safe to send a secret to the URL: it uses TLS, or its
 * host is a loopback address. */
bool url_is_private(const char *url);
