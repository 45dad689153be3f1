/*
 * Implements seen_symlinks.h.
 *
 * Known races: a change can destroy another program's symbolic link if an
 * earlier upload to that name has an unknown result.  The removal of a tree can
 * destroy another program's object at the name of our link, if that link had a
 * pending change.
 */

#include "core/namespace/conditions/seen_symlinks.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

/* No version of a storage has a newline. */
#define PREFIX "link\n"

schema_bytes seen_symlink_version(schema_bytes target,
				  char buf[LINK_VERSION_SIZE])
{
	const uint64_t hash = XXH3_64bits(target.ptr, target.len);
	const int len =
		snprintf(buf, LINK_VERSION_SIZE, PREFIX "%016" PRIx64, hash);

	return (schema_bytes){ buf, (size_t)len };
}

bool seen_is_symlink_version(schema_bytes version)
{
	return version.len > strlen(PREFIX) &&
	       !memcmp(version.ptr, PREFIX, strlen(PREFIX));
}
