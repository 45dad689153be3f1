/*
 * Where a storage has the entries of a directory that is being moved.
 *
 * Moves that overlap run one after the other, so only the first pending move of
 * a directory can be running.  Each entry is then at the source of that move,
 * at its target, or at both, and it is removed from the source only after it
 * has arrived.  Reading the source first and the target second therefore finds
 * every entry.  It also finds entries whose removal is still pending, which the
 * reader has to leave out.
 */

#pragma once

#include "core/namespace/namespace.h"

struct route {
	/* The first pending move.  0: all have ended, and there is no target.
	 */
	uint64_t move;
	uint64_t ended; /* persist_ops_totals.ended when the route was found */
	/* The directory below the root of the storage, before and after that
	 * move.  The move itself names the first `moved_len` bytes of `source`.
	 */
	char source[4097], target[4097];
	size_t moved_len;
};

/* False: the storage cannot be asked, because it still has an earlier directory
 * of the same name there, or `dir` is gone. */
bool route_find(const struct namespace *ns, uint64_t dir, struct route *out);

/* Whether an answer of the storage that was requested by this route, and has
 * just arrived, is about the directory.  Otherwise the move has ended
 * meanwhile, or a new one is first. */
bool route_holds(const struct namespace *ns, uint64_t dir,
		 const struct route *r);

/* False if the move waits for an earlier step at its target.  Then the source
 * has every entry, and the target may have entries of another directory. */
bool route_reaches_target(const struct namespace *ns, const struct route *r);

/* A quick test: false if route_each_removed() would not report this name. */
bool route_may_have_removed(const struct namespace *ns, uint64_t dir,
			    schema_bytes name);
/* Reports the names that were removed from the directory or renamed, and that
 * the storage may still have had when `r` was found.  Looks at every step. */
void route_each_removed(const struct namespace *ns, uint64_t dir,
			const struct route *r,
			void (*each)(void *owner, schema_bytes name),
			void *owner);
