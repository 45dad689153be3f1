/*
 * Lets open descriptors see what other hosts append, on writable and read-only
 * mountpoints alike.
 *
 * An open node is watched from the first change of its version on.  While its
 * lease holds, that costs no call.  Otherwise the master is asked, a few times
 * a second at most, and the node moves to the latest version if that only adds
 * to the old one (attr_extends()).  After any other change it keeps its
 * version.
 *
 * The move does not wait for the next read, because the kernel ignores the size
 * in a reply during which pages were invalidated.
 */
#pragma once

#include "fuse/fs.h"

/* After fs_init(), except for -o dataset.  Sets up the table of nodes, and
 * watches those that a process before has left open. */
int tails_start(struct fs *fs, struct err *err) MUST_CHECK;

/* How a writable mountpoint treats a node that has a pen (write_handle.h). */
struct tail_pens {
	bool (*has_edits)(const struct pen *p);
	void (*hurry)(struct pen *p);
	/* Moves it, as it has no edits, to a version that extends its own. */
	void (*move)(struct fs *fs, struct node *n,
		     const struct plan_write_reply *latest);
};

void tails_use_pens(struct fs *fs, const struct tail_pens *pens);
/* Before the process gives up its leases and ends. */
void tails_stop(struct fs *fs);

/* The node's version may have ended.  Does nothing unless the node is open. */
void tail_watch(struct fs *fs, fuse_ino_t node);

/* Whether the file has lately grown as a log does.  It is opened without
 * passthrough then, with which a descriptor could not follow it, and bypasses
 * the page cache. */
bool tail_is_growing(const struct attr *a);
