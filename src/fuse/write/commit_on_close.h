/*
 * Decides whether a close(2) commits the file, that is, publishes its edits as
 * a new version.
 *
 * The kernel reports every close, but not whether it is the last one.  Two
 * kinds of close would show a half-written file to other hosts, so they do not
 * commit:
 *
 * - a close by a process that made none of the uncommitted edits, such as a
 *   child that closes an inherited descriptor;
 * - a close by a shell that has truncated the file for `command > file`, and
 *   still has it open under another descriptor number.
 *
 * If the process cannot be inspected, the close commits.  So does every close
 * after one whose commit has not succeeded yet.
 */
#pragma once

#include "fuse/write/writes.h"

/* Identifies the sender of a WRITE or FLUSH: by its thread id, or in another
 * PID namespace by a negative number that stands for its process.  0: unknown.
 */
pid_t commit_on_close_author(fuse_req_t req, const struct fuse_file_info *fi);

/* Records that `author` is about to edit the node. */
void commit_on_close_note_author(struct fs_writes *writes, fuse_ino_t node,
				 pid_t author);
/* The same for an open that creates or truncates the file. */
void commit_on_close_note_opener(struct fs_writes *writes, const struct node *n,
				 pid_t thread);

/* Call when a writing descriptor is closed.  Calls fs_commit(), or `done` with
 * 0 if this close must not commit or its commit is deferred. */
void commit_on_close(struct fs_writes *writes, fuse_ino_t node, pid_t closer,
		     fs_done_fn done, void *arg);
