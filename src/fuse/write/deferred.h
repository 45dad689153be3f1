/*
 * Deferred commits, for -o async_close.  close(2) queues the commit of its file
 * and returns.  chmod and chown of a new file are queued likewise.  The queue
 * is started as one batch, so its syncs overlap and share journal entries.
 *
 * The node keeps its write handle until its deferred commits have ended, so
 * this mountpoint reads the new content and attributes meanwhile.  A deferred
 * commit ends after one attempt.  If that fails, it is a late error
 * (late_errors.h), and the write handle retries as it does after any close.
 * The next fuse process starts the commits that had not ended.
 *
 * Without the option nothing is deferred, and nothing here waits.  Every `done`
 * callback may be called before the function returns.
 */
#pragma once

#include "client/operations.h"
#include "fuse/write/late_errors.h"

/* Returns 0 or -errno.  Call deferred_resume() once the write handles of the
 * previous process exist, and before they are settled. */
int deferred_init(struct fs_writes *writes) MUST_CHECK;
void deferred_resume(struct fs_writes *writes);
/* Defers nothing more, and calls `done` when all deferred commits have ended.
 */
void deferred_finish(struct fs_writes *writes, fs_done_fn done, void *arg);

/* Queues the commit of the node's edits.  False: the caller must commit them
 * itself, for example because too many are deferred. */
bool deferred_close(struct fs_writes *writes, struct node *n) MUST_CHECK;
/* The same for the mode, owner and group in `set`, changed by the user
 * `caller`.  They reach the master before the node's next commit. */
bool deferred_set_attrs(struct fs_writes *writes, struct node *n,
			const struct client_set_attr *set,
			uint32_t caller) MUST_CHECK;

/* Call before any commit of the node. */
void deferred_before_commit(struct node *n);
/* Call before an edit that must not become part of a deferred commit. */
void deferred_before_edit(struct node *n);
void deferred_start_all(struct fs_writes *writes);

/* Whether the node's file has a deferred commit, or deferred attributes. */
bool deferred_has_file(const struct fs_writes *writes, fuse_ino_t node);
bool deferred_has_attrs(const struct fs_writes *writes, fuse_ino_t node);
/* Whether deferred_sync() might wait or fail. */
bool deferred_has_any(const struct fs_writes *writes);
/* The number of deferred commits that have not ended, or have failed. */
unsigned deferred_uncommitted(const struct fs_writes *writes);

/* Starts the commits that the node's file has deferred so far, and calls `done`
 * with 0 when they have ended, or with -ETIMEDOUT when one times out. */
void deferred_wait_file(struct fs_writes *writes, fuse_ino_t node,
			fs_done_fn done, void *arg);
/* The same, but `done` gets the file's late error, if it has one. */
void deferred_sync_file(struct fs_writes *writes, fuse_ino_t node,
			fs_done_fn done, void *arg);
/* The same for all files.  `done` gets a late error within the scope. */
void deferred_sync(struct fs_writes *writes, const struct late_scope *scope,
		   fs_done_fn done, void *arg);

/* Answers DEFERRED_STATUS_IOCTL, on any mountpoint. */
void deferred_reply_status(fuse_req_t req);
