/*
 * Names of the temporary files that acached creates in a storage.
 *
 * On a storage that supports rename, a file is written as ".acached-TAG.tmp" in
 * its destination directory, and then renamed.  TAG is the number that
 * identifies the write operation (`tag` in struct ufs_write).
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/* Returns the temporary path in the directory of `path`.  The caller frees
 * it. */
char *ufs_temporary_path(const char *path, uint64_t tag) MUST_CHECK;

/* The same for a staged file in the directory `dir` ("" for the root). */
char *ufs_staged_path(const char *dir, uint64_t tag) MUST_CHECK;

/* Returns whether the last component of `path` is a temporary name. */
bool ufs_is_temporary(const char *path);

/*
 * Returns ".acached-TAG.spill" in the directory `dir` ("" for the root).  The
 * caller frees it.  A file that is larger than the cache is uploaded under this
 * name while it is being written.  Drivers treat it as an ordinary file, so
 * callers that list a storage must filter it out.
 */
char *ufs_spill_path(const char *dir, uint64_t tag) MUST_CHECK;
bool ufs_is_spill(const char *path);

/* Returns -EINVAL with a message if `path` has a temporary name, because such a
 * file would be hidden from stat and list. */
int ufs_refuse_temporary(const char *path, struct err *err) MUST_CHECK;
