/*
 * Takes the pages of an open node from the kernel, when the node has got the
 * bytes of another host (nodes.h).
 *
 * The kernel waits there for pages that are being read, which is for us, and no
 * signal ends that wait.  So a process of its own does it: a thread of ours
 * could not be killed, and no successor would come to answer the read.
 *
 * The kernel ignores the answer to a GETATTR during which pages were dropped,
 * and goes on with the length that it had.  So the drops of a node run one
 * after the other: when `done` comes, no earlier one is left.
 */
#pragma once

#include "fuse/fs.h"

/* n->s.pages_old is set.  The attributes go at once, and the pages of a node
 * that nobody has open with its next open.  `done` may be NULL, and may come at
 * once.  Neither a truncation nor a write may wait for it: the one holds back
 * dirty pages, the other keeps a page locked. */
void pages_drop(struct fs *fs, struct node *n, fs_done_fn done, void *arg);

/* The kernel does not ask for the length before an append.  It has put the
 * `len` bytes at `offset`, the end that it knew last, and the file has them at
 * `end`. */
struct pages_append {
	uint64_t offset, end, len;
};

/* This one the write does wait for; after `done`, which may come at once, none
 * of its bytes is read in the wrong place. */
void pages_drop_misplaced(struct fs *fs, struct node *n,
			  const struct pages_append *append, fs_done_fn done,
			  void *arg);

/* Before an answer with the node's attributes.  While old pages are left, the
 * kernel must not take a new length from it: it would show the zeros that
 * follow the old end. */
void pages_hide_length(struct fs *fs, const struct node *n);

/* A descriptor of the node was closed. */
void pages_released(struct fs *fs, struct node *n);
