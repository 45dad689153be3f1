/*
 * Keeps the kernel's page cache of a node right when the node's content changes
 * without it: by a direct write, or by a move to a version of another host.
 *
 * Three rules do that:
 *
 * 1. Stale pages are invalidated before the kernel learns a larger size, which
 *    would expose the zeros behind the old end.  So a direct write is answered,
 *    and a size is let through, only after the invalidation.
 * 2. Appends are direct writes (write.c), because the kernel picks their offset
 *    from a size that may be stale.  A direct write locks no page, so it can
 *    wait for an invalidation.
 * 3. While the kernel's size may be too large, a READ that ends short is
 *    answered only if the kernel will take the new size from it (oversize.h).
 *
 * Rule 1 does not protect a read(2) that holds the old last page already: the
 * kernel reads the size afterwards, and an invalidation does not wait for it.
 * So a reader is direct if the size is likely to change (open.c).  A cached
 * append would fill that page in place, but it defeats rule 3, and for longer.
 *
 * The invalidations of a node run one at a time.  Each `done` may come at once.
 */
#pragma once

#include "fuse/fs.h"

void pages_init(struct fs *fs);
/* Invalidates what a process before has left stale. */
void pages_take_over(struct fs *fs);

/* The node had `old_size` bytes and now has other content, of which the first
 * `kept` bytes are the same.  n->s.pages_old is set, so that the next open
 * invalidates a node that is not open now. */
void pages_moved(struct fs *fs, struct node *n, uint64_t old_size,
		 uint64_t kept);
/* nodes_adopt() and that, for a node that has no uncommitted edits. */
void pages_adopt(struct fs *fs, struct node *n, const struct attr *a);
/* Calls `done` when no stale page is left.  A truncation must not wait for
 * this, as it blocks writeback, nor a cached write, as it locks a page. */
void pages_wait(struct fs *fs, struct node *n, fs_done_fn done, void *arg);
/* Both, when nothing is known of the old content.  `done` may be NULL. */
void pages_drop(struct fs *fs, struct node *n, fs_done_fn done, void *arg);

/* Before a reply with the node's attributes: makes the kernel ignore a size
 * that rule 1 forbids.  stat(2) still returns it. */
void pages_hide_length(struct fs *fs, const struct node *n);
/* For a GETATTR: whether it is the first one since the node has moved. */
bool pages_take_untold_size(struct fs *fs, fuse_ino_t node);
/* A GETATTR is being answered at once. */
void pages_note_size_told(struct fs *fs, fuse_ino_t node, pid_t thread);
/* The kernel is about to set the size itself, with no write under way. */
void pages_note_truncation(struct fs *fs, fuse_ino_t node);
/* The same for a SETATTR that has cut the file, and goes on with `done`. */
void pages_truncated(struct fs *fs, fuse_ino_t node, fs_done_fn done,
		     void *arg);
/* The last step of a fallocate(2) that may raise the kernel's size to `size`.
 */
void pages_before_extension(struct fs *fs, fuse_ino_t node, uint64_t size,
			    fs_done_fn done, void *arg);
/* The thread syncs or closes the node, so its reads and writes have returned.
 */
void pages_note_thread(struct fs *fs, fuse_ino_t node, pid_t thread);
/* As session_options.drained. */
void pages_note_drained(void *fs);
/* The kernel was told to expire the node's attributes. */
void pages_note_expiry(struct fs *fs, fuse_ino_t node);
/* Whether a move that no program has asked for should be put off: it would
 * disturb rule 3, or misplace an append that is not direct. */
bool pages_should_stay(const struct fs *fs, fuse_ino_t node);
/* Whether the node has moved under the descriptors that are open. */
bool pages_are_shared(const struct fs *fs, fuse_ino_t node);

/* The only open of the node is being answered without FOPEN_KEEP_CACHE. */
void pages_note_empty(struct fs *fs, fuse_ino_t node);
/* A descriptor of the node was closed. */
void pages_released(struct fs *fs, struct node *n);
/* The node may have neither a pen nor a descriptor any more. */
void pages_collect(struct fs *fs, fuse_ino_t node);

/* A READ or WRITE as the kernel has sent it; not the writeback of a mapping. */
struct pages_io {
	fuse_ino_t node;
	uint64_t offset, len;
	pid_t thread;
	bool cached; /* It goes through the page cache. */
	bool append;
};

/* Notes a cached READ up to `end` that is not served by a pen. */
void pages_note_read(struct fs *fs, fuse_ino_t node, uint64_t end);
/* Around pen_run() for a cached READ: it gets pages_read_ends(), and as its
 * argument what this returns.  -EAGAIN: the READ has to fail, for rule 3. */
void *pages_read_begins(struct fs *fs, const struct pages_io *io,
			fs_done_fn done, void *arg);
void pages_read_ends(void *begun, int result);
/* The same for a WRITE. */
void *pages_write_begins(struct fs *fs, const struct pages_io *io,
			 fs_done_fn done, void *arg);
void pages_write_ends(void *begun, int result);
/* The last step of that WRITE, which `done` has to answer. */
void pages_finish_write(struct fs *fs, const struct pages_io *io,
			fs_done_fn done, void *arg);
