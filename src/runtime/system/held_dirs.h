/*
 * Finds the directories of acached mountpoints that this host holds: working
 * and root directories, descriptors, the roots of mounts, and directories that
 * something is mounted on.  The kernel never looks those up again, and does not
 * tell a FUSE server about them.  So this searches /proc, as fuser(1) does.
 *
 * It does not see references that only the kernel has, such as a descriptor
 * inside a socket.  It sends no FUSE request.
 */
#pragma once

#include "base/err.h"
#include "base/map.h"

/* Zeroed, it is empty.  It covers all mountpoints, of whichever cluster. */
struct held_dirs {
	struct map inos; /* a set */
	char **paths;    /* in the namespace */
	size_t n_paths;
};

/* Names the mountpoint of this process, before any search.  A search fails once
 * that is detached, as by `umount -l`. */
void held_dirs_set_mountpoint(const char *point);

/* Blocks.  Fails if a process that it cannot examine may use a mountpoint. */
int held_dirs_find(struct held_dirs *out, struct err *err) MUST_CHECK;
/* Needed after a failure too. */
void held_dirs_close(struct held_dirs *h);
