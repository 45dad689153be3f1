/*
 * The mount option `-o dataset`: once the mountpoint has shown a name, that
 * name and its version never change (snapshot.h).  The kernel can therefore
 * cache everything indefinitely, and opens files and directories without a FUSE
 * request.  The mountpoint holds no leases, so no change ever waits for it.
 */
#pragma once

#include "fuse/fs.h"

/* Overrides some handlers of fs_ops().  They need fs_options.snapshot. */
void dataset_ops(struct fuse_lowlevel_ops *ops);

/* Until the process exits, makes workers retain the cached blocks of versions
 * that are in the snapshot but no longer in the storage. */
void dataset_retain_versions(struct fs *fs);

/* Gives the client the ticket that the snapshot has for a version, or saves the
 * client's if that is newer.  The snapshot has more files than the client's
 * table has room for.  Does nothing without a snapshot. */
void dataset_keep_ticket(struct fs *fs, uint64_t id);
