/*
 * flock(2) and the locks of fcntl(2) on a writable mountpoint, which hold
 * across the cluster (client/locks.h).  On others the kernel keeps them.
 *
 * What was written through the mountpoint is committed before a lock of the
 * file is given up, and who gets one sees what the holders before have written.
 * On the loop's thread.
 */
#pragma once

#include "fuse/fs.h"

/* Takes over the locks of a process before.  0, or -errno. */
int lock_start(struct fs *fs) MUST_CHECK;
/* Sets its handlers, and puts itself before those that `ops` has for closing,
 * writing and syncing. */
void lock_ops(struct fuse_lowlevel_ops *ops);

/* For a commit of that file: as locks_session(). */
uint64_t lock_session(const struct fs *fs, uint64_t ino);
