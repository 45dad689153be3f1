/*
 * The form of a pinned storage version: "LIVE\nID".
 *
 * LIVE is the version that a stat of the object gave while it was current, such
 * as its ETag.  ID is the storage's name for that version, by which it can be
 * read after an overwrite or a deletion.  No live version contains a newline.
 */
#pragma once

#include <string.h>

#define PINNED_SEPARATOR '\n'

/* Returns the length of LIVE, which is `len` if the version is not pinned. */
static inline size_t version_live_len(const void *version, size_t len)
{
	const char *end = len ? memchr(version, PINNED_SEPARATOR, len) : NULL;

	return end ? (size_t)(end - (const char *)version) : len;
}

static inline bool version_is_pinned(const void *version, size_t len)
{
	return version_live_len(version, len) < len;
}

/* Whether two versions of one object, each pinned or not, have the same bytes.
 * An empty version matches nothing. */
static inline bool version_same_content(const void *a, size_t a_len,
					const void *b, size_t b_len)
{
	const size_t len = version_live_len(a, a_len);

	return len && len == version_live_len(b, b_len) &&
	       memcmp(a, b, len) == 0;
}
