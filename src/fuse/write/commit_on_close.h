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

/* Records that the thread `pid` is about to edit the node. */
void commit_on_close_note_author(struct fs_writes *writes, fuse_ino_t node,
				 pid_t pid);

/* The thread `pid` closes a writing descriptor.  Calls fs_commit(), or `done`
 * with 0 if this close must not commit or its commit is deferred. */
void commit_on_close(struct fs_writes *writes, fuse_ino_t node, pid_t pid,
		     fs_done_fn done, void *arg);
