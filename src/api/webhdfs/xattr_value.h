/*
 * Encodes and decodes extended attribute values in Hadoop's three formats: "0x"
 * and hexadecimal, "0s" and base64, or quoted text.  No I/O.
 */
#pragma once

#include "codec/text.h"

enum xattr_encoding { ENCODING_TEXT, ENCODING_HEX, ENCODING_BASE64 };

/* Appends the encoded value, which is valid UTF-8 but may contain NULs.  With
 * ENCODING_TEXT, each invalid UTF-8 byte becomes U+FFFD. */
void xattr_value_write(struct text *out, enum xattr_encoding encoding,
		       const void *value, size_t len);

/* Appends the decoded bytes.  Input in none of the three formats is taken as
 * plain text.  Returns false if it is malformed. */
bool xattr_value_read(struct text *out, const char *text);
