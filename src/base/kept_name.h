/*
 * An entry that a recovery sets aside is *kept* as .recovered-ID/NAME.kept in
 * its directory.  A program that searches that directory finds no part of NAME,
 * and a recursive pattern such as *.ckpt does not match NAME.kept.  The files
 * inside a kept directory keep their names.
 *
 * Up to release 0.6.0, the name was .NAME.recovered-ID or .NAME.incomplete-ID.
 */
#pragma once

#include <string.h>

#define KEPT_PREFIX  ".recovered-"
#define KEPT_SUFFIX  ".kept"
#define KEPT_PATTERN KEPT_PREFIX "ID/NAME" KEPT_SUFFIX

/* How many bytes of a name are kept.  The journal depends on the result. */
static inline int kept_name_len(const char *name, size_t len)
{
	const size_t longest = 215;

	if (len <= longest)
		return (int)len;
	len = longest;
	while (len && (unsigned char)name[len] >> 6 == 2) /* within UTF-8 */
		len--;
	return (int)len;
}

/* Whether a name or a path has the form of any release. */
static inline bool kept_name_matches(const void *path, size_t len)
{
	return memmem(path, len, KEPT_PREFIX, strlen(KEPT_PREFIX)) ||
	       memmem(path, len, ".incomplete-", strlen(".incomplete-"));
}

/* Whether a relative path leads through a directory for kept entries. */
static inline bool kept_name_is_in(const void *path, size_t len)
{
	const size_t n = strlen(KEPT_PREFIX);

	return (len >= n && memcmp(path, KEPT_PREFIX, n) == 0) ||
	       memmem(path, len, "/" KEPT_PREFIX, n + 1);
}
