/*
 * The name under which a file is written before it gets its own, in storages
 * that can rename: ".acached-TAG.tmp", in the file's directory.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* The path of that name beside `path`; the caller's. */
char *ufs_temporary_path(const char *path, uint64_t tag) MUST_CHECK;

/* Whether the last name of `path` is such a one. */
bool ufs_is_temporary(const char *path);

/* ".acached-TAG.spill" in the directory `dir`, which is "" for the root; the
 * caller's.  A file that is larger than the cache is uploaded to such a name.
 * Drivers treat it as any other; those who list a storage leave it out. */
char *ufs_spill_path(const char *dir, uint64_t tag) MUST_CHECK;
bool ufs_is_spill(const char *path);

/* -EINVAL with a sentence if it is: a file of that name would never be shown.
 */
int ufs_refuse_temporary(const char *path, struct err *err) MUST_CHECK;
