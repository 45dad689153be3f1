/*
 * Lets the kernel find a directory that another host has moved to a new parent.
 *
 * The kernel allows one dentry for a directory.  If a lookup returns a node
 * that has one under another parent, the kernel must move that dentry.  It only
 * tries the rename lock of the mountpoint and the lock of the old parent, and
 * fails the call with ESTALE if either is taken.  A rename holds the first
 * itself.
 *
 * So we record where the kernel has each directory, and drop the old dentry
 * before such a lookup is answered.  A dentry survives that while it is in use,
 * as by an open file below it.  A rename therefore gets a *stand-in* instead: a
 * second node for the directory, which the kernel does not cache.  Other calls
 * must not get one, because they may keep it as their working directory.
 *
 * A rename that /proc does not show gets no stand-in.  If it holds the lock of
 * the old parent, the drop is still pending after a second (*overdue*), and the
 * first attempt fails.  The kernel's only retry must not take that lock before
 * the drop does.  So the old parent's attributes stay expired, and the GETATTR
 * of the retry's path walk waits for the drop.  That wait ends after another
 * second, because a caller with the same PID, such as 0, may hold the lock.
 *
 * Nothing is recorded on a read-only mountpoint, where nothing holds those
 * locks.  The records end with the process.  Use it on the event loop's thread.
 */
#pragma once

#include "fuse/view/view.h"

/* Call when a reply gives the kernel the entry `a`. */
void moved_dirs_note(struct fs_view *view, fuse_ino_t parent, const char *name,
		     const struct attr *a);
/* Call when a rename on this mountpoint succeeds. */
void moved_dirs_rename(struct fs_view *view, fuse_ino_t from, const char *name,
		       fuse_ino_t to, const char *new_name, bool exchange);

/* Whether `a` is a directory that the kernel may have under another parent. */
bool moved_dirs_is_elsewhere(const struct fs_view *view, fuse_ino_t parent,
			     const struct attr *a);
/* The same, or under another name in this parent.  A rename needs a stand-in
 * then too, for the reason in moved_files.h. */
bool moved_dirs_has_other_name(const struct fs_view *view, fuse_ino_t parent,
			       const char *name, const struct attr *a);
/* Drops the dentry and the record of a directory that is elsewhere, for a
 * lookup by `thread`.  Calls `done` with 0 within a second, possibly at once.
 */
void moved_dirs_drop(struct fs_view *view, uint64_t id, pid_t thread,
		     fs_done_fn done, void *arg);

/* If true, the kernel must not cache the attributes of `parent`. */
bool moved_dirs_is_overdue(const struct fs_view *view, fuse_ino_t parent);
/* Calls `done` with 0 after the overdue drop that `thread` has caused in
 * `parent`: within a second, or at once if there is none. */
void moved_dirs_await(struct fs_view *view, fuse_ino_t parent, pid_t thread,
		      fs_done_fn done, void *arg);

/* Fills in the reply to a lookup.  False: the table of nodes is full. */
bool moved_dirs_stand_in(struct fs_view *view, fuse_ino_t parent,
			 const char *name, const struct attr *a,
			 struct fuse_entry_param *e);
bool moved_dirs_is_stand_in(const struct fs_view *view, fuse_ino_t dir);
