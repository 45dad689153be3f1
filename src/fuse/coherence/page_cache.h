/*
 * Keeps the kernel's page cache of a node (an inode) coherent.
 *
 * The rule: only a file at rest is read through the page cache.  A descriptor
 * that can write, or that is opened while the file is likely to change, uses
 * direct I/O (coherence_open(), coherence_writes_direct()).  Its reads and
 * writes depend neither on cached pages nor on the size that the kernel has.
 *
 * The kernel fixes the mode at the open, so a file that changes may still have
 * *cached users*:
 *
 * - mappings, and splice(2);
 * - read-only descriptors that were opened while the file was at rest;
 * - before Linux 6.9, all descriptors that can read, except synchronous
 *   appenders (session_direct_is_safe());
 * - O_RDWR descriptors that release 0.3.0 opened.
 *
 * For them, a change that has bypassed the pages is published in two steps. The
 * stale pages are invalidated.  Only then may the kernel learn a larger size,
 * which would expose the zeros behind the old end.  Such a change is a direct
 * write, or a *move*: the node switches to a version from another host.
 *
 * The kernel ignores the size in a reply that a notification has overtaken, but
 * stat(2) still returns it, and a mapping of that size would give SIGBUS.  So
 * after a move, a GETATTR waits until a notification has raised the size.
 *
 * No notification lowers the size, and the kernel applies the size from a reply
 * without locking out reads and writes.  So cached users need two repairs:
 * oversize.h for reads, and erased_writes.h for writes.
 *
 * One race remains.  A cached read(2) checks the size after it has taken the
 * last page, and an invalidation does not wait for it.
 *
 * The invalidations of a node run one at a time.  Every `done` callback may be
 * called before the function returns.
 */
#pragma once

#include "fuse/coherence/coherence.h"

void pages_init(struct coherence *coherence);
/* Invalidates the stale pages that the previous process left behind. */
void pages_take_over(struct coherence *coherence);

/* Call after a move.  The node had `old_size` bytes, of which the first `kept`
 * are unchanged.  The caller has marked its pages as outdated, so that the next
 * open invalidates a node that is not open now. */
void pages_moved(struct coherence *coherence, struct node *n, uint64_t old_size,
		 uint64_t kept);
/* nodes_adopt() and pages_moved(), for a node without uncommitted edits.  If
 * the node is open, its new version is reported to the workers, as by an open.
 * Otherwise the next commit could destroy that version in the storage. */
void pages_adopt(struct coherence *coherence, struct node *n,
		 const struct attr *a);
/* Calls `done` when no stale page is left.  A truncation must not wait for
 * this, as it blocks writeback, nor a cached write, as it locks a page. */
void pages_wait(struct coherence *coherence, struct node *n, fs_done_fn done,
		void *arg);
/* pages_moved() and pages_wait(), when nothing is known about the old content.
 * `done` may be NULL. */
void pages_drop(struct coherence *coherence, struct node *n, fs_done_fn done,
		void *arg);

/* Call before a reply to `thread` with the node's attributes.  Makes the kernel
 * ignore a size that would expose stale pages, or that could needlessly erase a
 * write; stat(2) still returns it. */
void pages_before_attrs(struct coherence *coherence, const struct node *n,
			pid_t thread);
/* Whether a GETATTR of `thread` must wait for pages_raise_size(). */
bool pages_size_lags(const struct coherence *coherence, fuse_ino_t node,
		     pid_t thread);
/* Calls `done` when the kernel has the node's present size, or a later one. */
void pages_raise_size(struct coherence *coherence, fuse_ino_t node,
		      fs_done_fn done, void *arg);
/* While this is true, an open with O_TRUNC must call pages_truncated(). */
bool pages_is_raising_size(const struct coherence *coherence, fuse_ino_t node);
/* For a GETATTR: whether it is the kernel's first chance to learn the size of
 * the last move. */
bool pages_take_unreported_size(struct coherence *coherence, fuse_ino_t node);
/* Call when a GETATTR is answered without waiting. */
void pages_note_size_reported(struct coherence *coherence, fuse_ino_t node,
			      pid_t thread);
/* The kernel is about to set the size itself, with no write in flight. */
void pages_note_truncation(struct coherence *coherence, fuse_ino_t node);
/* The same for a SETATTR that has truncated the file; it continues
 * in `done`. */
void pages_truncated(struct coherence *coherence, fuse_ino_t node,
		     fs_done_fn done, void *arg);
/* The last step of a fallocate(2) that may raise the kernel's size
 * to `size`. */
void pages_before_extension(struct coherence *coherence, fuse_ino_t node,
			    uint64_t size, fs_done_fn done, void *arg);
/* The thread syncs or closes the node, so its reads and writes
 * have returned. */
void pages_note_thread(struct coherence *coherence, fuse_ino_t node,
		       pid_t thread);
/* As session_options.drained. */
void pages_note_drained(struct coherence *coherence);
/* The kernel was notified to expire the node's attributes. */
void pages_note_expiry(struct coherence *coherence, fuse_ino_t node);
/* Whether a move that no program has asked for should be postponed: it would
 * disturb a READ (oversize.h), or misplace a cached append. */
bool pages_should_postpone_move(const struct coherence *coherence,
				fuse_ino_t node);

/* Whether the kernel may have a page that contains `offset` or follows it. */
bool pages_may_be_cached(const struct coherence *coherence, fuse_ino_t node,
			 uint64_t offset);

/* The only open of the node is being answered without FOPEN_KEEP_CACHE. */
void pages_note_empty(struct coherence *coherence, fuse_ino_t node);
/* A descriptor of the node was closed. */
void pages_released(struct coherence *coherence, struct node *n);
/* Frees the node's record if it has no write handle or descriptor any more. */
void pages_collect(struct coherence *coherence, fuse_ino_t node);

/* A READ or WRITE as the kernel has sent it; not the writeback of a mapping. */
struct pages_io {
	fuse_ino_t node;
	uint64_t offset, len;
	pid_t thread;
	bool cached; /* It goes through the page cache. */
	bool append;
};

/* Whether the GETATTR of a read(2) must wait for pages_before_read(), if the
 * node has direct writers (oversize.h). */
bool pages_size_may_be_too_large(const struct coherence *coherence,
				 fuse_ino_t node);
void pages_before_read(struct coherence *coherence, fuse_ino_t node,
		       pid_t thread, fs_done_fn done, void *arg);
/* Records a cached READ up to `end` that no write handle serves. */
void pages_note_read(struct coherence *coherence, fuse_ino_t node,
		     uint64_t end);
/* These wrap write_handle_run() for a cached READ: pass it pages_read_ends() as
 * the callback, and the result of pages_read_begins() as the argument.  `done`
 * gets -EAGAIN if oversize.h requires the READ to fail. */
void *pages_read_begins(struct coherence *coherence, const struct pages_io *io,
			fs_done_fn done, void *arg);
void pages_read_ends(void *begun, int result);
/* The same for a WRITE. */
void *pages_write_begins(struct coherence *coherence, const struct pages_io *io,
			 fs_done_fn done, void *arg);
void pages_write_ends(void *begun, int result);
/* The first step of a WRITE.  If it returns false (erased_writes.h), the only
 * other step is pages_refuse_write(), whose `done` gets -EINTR. */
bool pages_admit_write(struct coherence *coherence, const struct pages_io *io,
		       const char *bytes) MUST_CHECK;
void pages_refuse_write(struct coherence *coherence, const struct pages_io *io,
			fs_done_fn done, void *arg);
/* A WRITE fails, perhaps after its bytes were applied. */
void pages_abandon_write(struct coherence *coherence, fuse_ino_t node);
/* The last step of a WRITE.  `done` must send the reply. */
void pages_finish_write(struct coherence *coherence, const struct pages_io *io,
			fs_done_fn done, void *arg);
