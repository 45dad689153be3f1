/*
 * Reads the limits of POSIX and NFSv4 ACLs (base/acl_limits.h).  An ACL that
 * cannot be read denies everything.
 *
 * All calls block, and any thread may make them.
 */
#pragma once

#include "ufs/local/local.h"

/* `sb` describes `name` in the directory `fd`, or `fd` itself if `name` is
 * empty.  That may be an O_PATH descriptor. */
uint32_t local_limits(struct local *l, int fd, const char *name,
		      const struct stat *sb);

/* Returns the mode to give to the open file: one with the mask only if the
 * file's own ACL keeps the limits of `mode`. */
uint32_t local_mode_within_limits(int fd, uint32_t mode);
