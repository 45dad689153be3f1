/*
 * Lets open descriptors see the data that other hosts append, as `tail -f`
 * needs, on both writable and read-only mountpoints.
 *
 * Watching an open node (the kernel's inode) begins when its file first
 * changes.  While its lease is valid, that costs no call.  Otherwise the master
 * is polled, at most a few times per second, and the node switches to the
 * latest version if that only appends to the old one (attr_extends()).  After
 * any other change the node keeps its version.
 *
 * The switch happens in the background, not during the next read.  It
 * invalidates pages, and the kernel ignores the size in the reply to a request
 * during which pages were invalidated.
 */
#pragma once

#include "fuse/coherence/coherence.h"

/* Watches the nodes that were open under the previous process. */
void tails_start(struct coherence *coherence);

/* Callbacks of a writable mountpoint, for nodes that have a write handle. */
struct tail_writer_ops {
	bool (*has_edits)(const struct write_handle *p);
	void (*expedite)(struct write_handle *p);
	/* Moves a node without edits to a version that extends its own. */
	void (*move)(void *owner, struct node *n,
		     const struct plan_write_reply *latest);
};

void tails_set_writer_ops(struct coherence *coherence,
			  const struct tail_writer_ops *write_handles,
			  void *owner);
/* Call before the process releases its leases and exits. */
void tails_stop(struct coherence *coherence);

/* Call when the node's version may have been replaced.  Does nothing unless the
 * node is open. */
void tail_watch(struct coherence *coherence, fuse_ino_t node);

/* Whether the file was recently appended to, like a log.  Such a file is opened
 * without passthrough, because a passthrough descriptor could not follow it. */
bool tail_is_growing(const struct attr *a);

/* Whether a growing file is probably complete, like a download in append mode:
 * its commits were large, and the last one was not a background commit.  Other
 * growing files are opened with direct I/O, which is several times slower. */
bool tail_looks_complete(const struct attr *a);
