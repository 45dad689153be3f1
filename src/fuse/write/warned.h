/*
 * Makes close, rename, link and symlink wait for the storage after the job of
 * `acached run` has got a warning signal (launch/warning.h).
 *
 * The change itself is an ordinary one of its write type, so the wait cannot
 * fail.  If the storage is down, the wait ends and write-back continues.
 */
#pragma once

#include "fuse/write/writes.h"

/* For a writable mountpoint of `acached run`. */
void warned_init(struct fs_writes *writes, const char *state_dir);

/* Whether changes have to wait now.  Ask after the change was made. */
bool warned_is_active(const struct fs_writes *writes);
/* Calls `done` with 0, but not at once, when the storage has the changes at and
 * below the entry `id`, or is down. */
void warned_await_storage(struct fs_writes *writes, uint64_t id,
			  fs_done_fn done, void *arg);
