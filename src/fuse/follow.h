/*
 * Brings a node to the latest version of its file, though descriptors of it are
 * open: close-to-open for a file that is being written here, and what a lock
 * promises.
 *
 * What a pen has is committed first, over what another host has made.  A node
 * that the kernel reads from a backing file can follow nothing.
 *
 * Each `done` may come at once.
 */
#pragma once

#include "fuse/fs.h"

/* For an open for writing: when `done` comes with 0 the node has a pen, which
 * stays if that takes a handle or begins an operation.  `anew`: the file is
 * empty then.  -ESTALE: readers keep this node as it is, and the file's name
 * leads to another one from now on. */
void follow_to_write(struct fs *fs, fuse_ino_t node, bool anew, fs_done_fn done,
		     void *arg);

/* Afterwards the descriptors that are open see the latest version. */
void fs_refresh(struct fs *fs, fuse_ino_t node, fs_done_fn done, void *arg);
