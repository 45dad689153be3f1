/*
 * Tells the store the mount and the directory of a file that is used.  The
 * eviction policy needs them for a miss, and for a file that was cached by a
 * release before 0.4.0 or shortly before a crash.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

struct fetcher;

/* Calls store_note_use() once the file's info is known.  Does nothing if that
 * cannot be looked up. */
void origin_note_use(struct fetcher *fetcher, uint64_t id, uint64_t offset,
		     uint64_t len);
