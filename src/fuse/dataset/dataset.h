/*
 * The profile `-o dataset`: a mountpoint on which nothing changes that it has
 * shown (snapshot.h).  So the kernel may keep everything for good, and opens
 * files and directories without asking.  It holds no leases, and no command
 * waits for it.
 */
#pragma once

#include "fuse/fs.h"

/* Replaces those of fs_ops() that differ; they need fs_options.snapshot. */
void dataset_ops(struct fuse_lowlevel_ops *ops);

/* From now on, and as long as the process lives, workers keep what they have
 * cached of versions that the snapshot has and under-storage has no more. */
void dataset_keep_versions(struct fs *fs);
