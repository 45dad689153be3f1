/*
 * Detects that data is read again, whether it is cached or not.
 *
 * A file is divided into cells.  Each cell remembers one byte, the first that
 * was read in it, and a read that covers this byte is a visit.  So one pass
 * over a file visits each cell once, whatever the size and order of its reads.
 * Visits in quick succession count as one.
 *
 * The history is bounded, and reaches over a few times the cached data.
 * Pure; not thread-safe.  Units: bytes and milliseconds.
 */
#pragma once

#include "core/policy/evictor.h"
#include "core/policy/ghosts.h"

/* The times of the last three visits to a cell; 0: none is known. */
struct visit {
	uint64_t at, previous, before_previous;
};

struct reuse {
	struct ghosts ghosts;
	uint64_t added, added_bytes; /* new cells since the last resize */
	/* Much has been read since `settled`, and `traffic` since `mark`. */
	uint64_t settled, mark, traffic;
};

void reuse_init(struct reuse *r);
void reuse_close(struct reuse *r);

/* Records a read in a cache that holds `cached` bytes.  `spare` is
 * evictor.spare_memory. */
void reuse_record(struct reuse *r, const struct evict_read *read,
		  uint64_t cached, uint64_t *spare);

/* The latest visit to any cell of a file. */
struct visit reuse_latest(const struct reuse *r, uint64_t id, uint64_t now);

/* The same, but returns each visit only once. */
struct visit reuse_take(struct reuse *r, uint64_t id, uint64_t now);
