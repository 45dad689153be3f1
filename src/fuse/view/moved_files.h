/*
 * Keeps the kernel from finding one node under a file's old and new name, after
 * another host has renamed the file.
 *
 * A rename looks up both names.  If they lead to one inode, the kernel takes
 * them for hard links, and returns 0 without a request.  So of several hosts
 * that rename one file, more than one would succeed.
 *
 * Therefore we record the name under which the kernel has got each node, for as
 * long as it may use that name.  A file that appears under another name gets a
 * new node, and the old node is left to its readers (nodes.h).  The rename then
 * reaches the leader, which lacks the old name.
 *
 * A file with a write handle must keep its node, and only regular files can get
 * a new one.  For these, the kernel may not cache the new name, and a rename
 * that /proc shows gets a stand-in (moved_dirs.h).  Hard links get neither a
 * new node nor a stand-in, because their names must lead to one inode.
 *
 * In all remaining cases, the first lookup of the new name gets ESTALE, unless
 * that could reach the program.  The kernel then looks up all names of the call
 * again, and a rename misses its source.  It does not retry mkdir, link and the
 * like, so those get ESTALE if /proc does not show them (coherence/intent.h).
 *
 * The records end with the process.  Use it on the event loop's thread.
 */
#pragma once

#include "fuse/view/view.h"

/* Call before a reply gives the kernel `a` as `name` in the directory with the
 * id `dir`, and after nodes_resolve().  It may bind a new node to the file.
 * Returns false if the kernel must not cache the name. */
bool moved_files_note(struct fs_view *view, uint64_t dir, const char *name,
		      const struct attr *a);
/* Call when a rename on this mountpoint has given the entry `id` this name. */
void moved_files_rename(struct fs_view *view, uint64_t id, uint64_t dir,
			const char *name);

/* Whether the kernel may have `a` under another name, and it keeps its node. */
bool moved_files_needs_stand_in(const struct fs_view *view, uint64_t dir,
				const char *name, const struct attr *a);
/* Whether it keeps its node, and the kernel last got it under another name. */
bool moved_files_needs_retry(const struct fs_view *view, uint64_t dir,
			     const char *name, const struct attr *a);
