/*
 * A compact encoding for the version strings that storages report for files,
 * such as ETags.
 *
 * Common formats take about half the space, and decoding always returns the
 * original string.  The first byte selects the encoding:
 *
 * - 0 to 127: that many bytes follow verbatim.
 * - 128 to 159: 32 hexadecimal digits, two per byte, then up to 31 bytes
 *   verbatim.  This fits an S3 ETag, with or without "-" and a part count.
 * - 160 to 255: 32 to 127 characters, two per byte, that are decimal digits,
 *   "-" or ".".  This fits the version of a local file.
 */

#pragma once

#include <stddef.h>
#include <stdint.h>

#include "wire/schema.h"

#define VERSION_MAX 127 /* bytes */

/* Points to an encoded version, and is valid as long as that memory is. */
struct stored_version {
	const unsigned char *bytes;
};

size_t version_size(schema_bytes text);
/* Encodes `text` into version_size() bytes, and returns their end. */
unsigned char *version_put(unsigned char *to, schema_bytes text);
/* Returns the end of an encoded version. */
const unsigned char *version_end(struct stored_version v);

/* Decodes a version.  The result points into `buf` or into `v`. */
schema_bytes version_text(struct stored_version v, char buf[VERSION_MAX]);
bool version_is(struct stored_version v, schema_bytes text);
