/*
 * Values of extended attributes as Hadoop writes them: 0x and hexadecimal
 * digits, 0s and base64, or text in quotes.  Pure.
 */
#pragma once

#include "codec/text.h"

enum xattr_encoding { ENCODING_TEXT, ENCODING_HEX, ENCODING_BASE64 };

/* Adds valid UTF-8, which may have NULs: in text, a byte that is no UTF-8
 * becomes U+FFFD. */
void xattr_value_write(struct text *out, enum xattr_encoding encoding,
		       const void *value, size_t len);

/* Adds the bytes; what has none of the three forms is text too.  False: it is
 * malformed. */
bool xattr_value_read(struct text *out, const char *text);
