/*
 * Revalidates an open node (the kernel's inode): switches it to the latest
 * version of its file.  This provides close-to-open consistency for a file that
 * is being written on this mountpoint, and lets the new holder of a lock see
 * the writes of earlier holders.
 *
 * Uncommitted local edits are committed first, on top of the other host's
 * version.  A node that uses passthrough cannot change version.
 *
 * Every `done` callback may be called before the function returns.
 */
#pragma once

#include "fuse/coherence/tail.h"
#include "fuse/write/writes.h"

/* Prepares an open for writing.  If `done` gets 0, the node has a write handle,
 * which stays open only if `done` allocates a file handle or starts an
 * operation.  With `truncates` the file is truncated.
 *
 * -ESTALE asks the kernel to repeat the lookup, because the file was removed or
 * readers keep this node at its old version.  On the last attempt of `thread`
 * (estale_retry.h) the removed file is opened instead, or the readers move to
 * the new version too. */
void revalidate_for_write(struct fs_writes *writes, fuse_ino_t node,
			  pid_t thread, bool truncates, fs_done_fn done,
			  void *arg);

/* After `done`, the node's open descriptors see the latest version. */
void revalidate_node(struct fs_writes *writes, fuse_ino_t node, fs_done_fn done,
		     void *arg);
/* The same, but it does not wait long for a leader (client_hurry()). */
void revalidate_node_hurried(struct fs_writes *writes, fuse_ino_t node,
			     fs_done_fn done, void *arg);

/* For tails_set_writer_ops(). */
extern const struct tail_writer_ops revalidate_tail_ops;
