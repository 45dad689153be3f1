/*
 * Base64 (RFC 4648), as header fields and URLs have it.
 */
#pragma once

#include "codec/text.h"

/* With `url` in the alphabet for URLs, and without padding. */
void base64_add(struct text *t, const void *bytes, size_t len, bool url);

/* Adds the bytes that `s` stands for, in either alphabet, padded or not; `t`
 * then ends in a NUL even if they are none.  False: it is no base64. */
bool base64_decode(struct text *t, const char *s, size_t len);
