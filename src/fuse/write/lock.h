/*
 * Cluster-wide flock(2) and fcntl(2) locks on a writable mountpoint
 * (client/leases/locks.h).  On a read-only mountpoint the kernel handles locks
 * locally.
 *
 * Writes through this mountpoint are committed before a lock on the file is
 * released, and a new holder sees everything that earlier holders wrote.  Runs
 * on the event loop's thread.
 */
#pragma once

#include "fuse/write/writes.h"

/* Takes over the locks of the previous process.  Returns 0 or -errno. */
int lock_start(struct fs_writes *writes) MUST_CHECK;
/* Installs the lock handlers, and wraps the handlers that `ops` already has for
 * FLUSH, RELEASE, WRITE and FSYNC. */
void lock_ops(struct fuse_lowlevel_ops *ops);

/* The lock session to send with a commit of the file; see locks_session(). */
uint64_t lock_session(const struct fs_writes *writes, uint64_t ino);
