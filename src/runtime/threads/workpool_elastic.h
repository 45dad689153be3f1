/*
 * A work pool for calls that may wait for a server.
 *
 * Work that finds all threads busy starts another, and unneeded threads end.
 * The pool keeps to its usual number until it is *widened*.  It may then take
 * half of the spare threads that the other pools of the process have left, so
 * a stalled server cannot use them up.
 */
#pragma once

#include "runtime/threads/workpool.h"

struct workpool_elastic {
	unsigned usual;
	unsigned spare;   /* for all such pools together */
	unsigned idle_ms; /* after which unneeded threads end */
};

int workpool_new_elastic(struct workpool **out, const char *name,
			 const struct workpool_elastic *o);

/* Any thread may call these.  Only an elastic pool becomes wide. */
void workpool_widen(struct workpool *pool);
bool workpool_is_wide(const struct workpool *pool);

/* Calls fn(arg, i) for each i below `n`, and blocks until all have returned.
 * Call it from work of this pool.  If the pool is wide, its other threads help
 * whenever no work is queued. */
void workpool_for_each(struct workpool *pool, size_t n,
		       void (*fn)(void *arg, size_t i), void *arg);
