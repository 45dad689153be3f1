/*
 * Determines where the master has to list or look up a directory in the storage
 * while a rename of the directory is still being written back.
 *
 * Such a rename in the storage is called a move.  Overlapping moves run one
 * after the other, so only the first pending move of a directory can be
 * running.  Each entry is then at the source of that move, at its target, or at
 * both, and it is deleted from the source only after it has arrived.  Reading
 * the source first and the target second therefore finds every entry.  It also
 * finds entries whose removal is still pending, which the reader must filter
 * out.
 */

#pragma once

#include "core/namespace/namespace.h"

struct move_route {
	/* The first pending move; 0 if none, and then there is no target. */
	uint64_t move;
	uint64_t ended; /* persist_ops_totals.ended when the route was found */
	/* The directory's storage path before and after that move.  The move's
	 * own path is the first `moved_len` bytes of `source`. */
	char source[4097], target[4097];
	size_t moved_len;
};

/* Returns false if `dir` is gone, or if the storage cannot be queried because
 * it still has an earlier directory of the same name. */
bool route_find(const struct namespace *ns, uint64_t dir,
		struct move_route *out);

/* Returns true if the route is still valid, so that a storage reply that was
 * requested through it describes the directory.  Returns false if the move has
 * ended meanwhile, or another move is now first. */
bool route_is_valid(const struct namespace *ns, uint64_t dir,
		    const struct move_route *r);

/* Returns false if the move waits for an earlier operation at its target.  The
 * source then has every entry, and the target may hold another directory. */
bool route_reaches_target(const struct namespace *ns,
			  const struct move_route *r);

/* A quick test: false if route_each_removed() would not report this name. */
bool route_may_have_removed(const struct namespace *ns, uint64_t dir,
			    schema_bytes name);
/* Reports the names that were removed or renamed out of the directory, and that
 * the storage may still have had when `r` was found.  Scans all operations. */
void route_each_removed(const struct namespace *ns, uint64_t dir,
			const struct move_route *r,
			void (*each)(void *owner, schema_bytes name),
			void *owner);
