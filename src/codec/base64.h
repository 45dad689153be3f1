/*
 * Base64 encoding and decoding (RFC 4648), for HTTP headers and URLs.
 */
#pragma once

#include "codec/text.h"

/* Appends the encoding of `bytes` to `t`.  With `url`, uses the URL-safe
 * alphabet and no padding. */
void base64_add(struct text *t, const void *bytes, size_t len, bool url);

/* Appends the decoded bytes of `s` to `t`.  Accepts both alphabets, with or
 * without padding.  `t` is NUL-terminated even if nothing was added.  Returns
 * false if `s` is not valid base64. */
bool base64_decode(struct text *t, const char *s, size_t len);
