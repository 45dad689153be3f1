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

#include "fuse/coherence/tail.h"

/* For an open for writing: when `done` comes with 0 the node has a pen, which
 * stays if that takes a handle or begins an operation.  `anew`: the file is
 * empty then.  -ESTALE: the kernel is to look the name up again, as the file
 * was removed, or readers keep this node as it is.  On the last attempt of
 * `thread` (estale_retry.h) the removed file is opened, or the readers move
 * along. */
void follow_to_write(struct fs *fs, fuse_ino_t node, pid_t thread, bool anew,
		     fs_done_fn done, void *arg);

/* Afterwards the descriptors that are open see the latest version. */
void fs_refresh(struct fs *fs, fuse_ino_t node, fs_done_fn done, void *arg);

/* For tails_use_pens(). */
extern const struct tail_pens follow_pens;
