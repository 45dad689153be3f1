/*
 * Schedules background commits of a file that stays open for writing, like the
 * write-back of a local file system.
 *
 * A commit is due fuse.commit-interval after the first uncommitted edit.  It
 * starts only after the master has answered a query for the file's write
 * settings, so that writes never queue behind a commit while the master is
 * unreachable.  The commit then waits for a gap between two write calls: the
 * kernel splits a long call into several requests, and does not mark the last.
 * client/write/writer.h describes which edits may be committed this way.
 */
#pragma once

#include "fuse/write/writes.h"

struct writeback;

struct writeback *writeback_new(struct fs_writes *writes, fuse_ino_t node);
void writeback_free(struct writeback *w);

void writeback_edit_begins(struct writeback *w);
/* `may_continue`: another request of the same write call may follow. */
void writeback_edit_ends(struct writeback *w, bool may_continue);
/* Call when a commit of all edits so far has started. */
void writeback_reset(struct writeback *w);
/* For uncommitted edits: the first makes a commit due after the interval, and
 * the second cuts that interval short. */
void writeback_schedule(struct writeback *w);
void writeback_hurry(struct writeback *w);
/* Makes a commit due now, even if the mountpoint has no interval. */
void writeback_begin(struct writeback *w);
