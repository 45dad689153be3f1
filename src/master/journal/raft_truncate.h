/*
 * Makes truncation of the Raft log crash-safe.  A follower truncates its log to
 * discard entries that were never committed.
 *
 * libraft removes segment files one by one, and cannot load the log if it
 * crashes in between.  So a marker file named `cut` records the first index to
 * discard.  It exists from before the first removal until after the last one.
 * If it is found at startup, the truncation is completed.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/* Create and remove the marker file, durably.  Return 0 or -errno. */
int raft_truncate_begin(const char *dir, uint64_t index) MUST_CHECK;
int raft_truncate_end(const char *dir) MUST_CHECK;

/* Completes an interrupted truncation.  Call before libraft loads its files. */
int raft_truncate_recover(const char *dir, struct err *err) MUST_CHECK;
