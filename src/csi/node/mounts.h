/* Finds the mounts of the node.  These functions block: use a thread. */
#pragma once

#include "runtime/system/mountinfo.h"

/* Returns the ID of the mount that has `path`, or -errno.  `flags` is 0 or
 * O_NOFOLLOW.  It sends no request to a file system mounted at `path`. */
int mounts_id_of(const char *path, int flags);

/* Calls `visit` with the table of each mount namespace that has a process
 * visible in /proc, until it returns false. */
void mounts_visit_all(bool (*visit)(void *arg, const struct mountinfo *t),
		      void *arg);
