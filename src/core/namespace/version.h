/*
 * Versions of files as the tree stores them: in half the bytes where most are
 * digits, and always what under-storage said when they are read.
 *
 * A stored version begins with one byte:
 *
 *	0 to 127	so many bytes follow, as they are
 *	128 to 159	32 hexadecimal digits, two a byte, then up to 31
 *			bytes as they are: an ETag of S3, alone or with "-"
 *			and its parts
 *	160 to 255	32 to 127 characters, two a byte, that are decimal
 *			digits, "-" or ".": what a local file's version is
 *			made of
 */

#pragma once

#include <stddef.h>
#include <stdint.h>

#include "wire/schema.h"

#define VERSION_MAX 127 /* bytes */

/* A stored one; valid as long as what it was found in. */
struct stored_version {
	const unsigned char *bytes;
};

size_t version_size(schema_bytes text);
/* Writes version_size() bytes; where they end. */
unsigned char *version_put(unsigned char *to, schema_bytes text);
/* Where a stored one ends. */
const unsigned char *version_end(struct stored_version v);

/* What was stored; it lies in `buf` or where `v` does. */
schema_bytes version_text(struct stored_version v, char buf[VERSION_MAX]);
bool version_is(struct stored_version v, schema_bytes text);
