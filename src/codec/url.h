/*
 * The parts of an absolute URL.  Nothing is decoded.
 */
#pragma once

#include <stdbool.h>

bool url_is_https(const char *url);
/* Whether it begins with http:// or https://. */
bool url_is_web(const char *url);

/* Where it goes on behind host and port; all of one that has no scheme. */
const char *url_path(const char *url);

/* Whether scheme, host and port are the same.  In doubt they are not. */
bool url_same_origin(const char *a, const char *b);

/* Whether what is sent there is hidden by TLS, or stays on this machine. */
bool url_is_private(const char *url);
