/*
 * Orders persist operations by their paths: an operation may start only when it
 * overlaps no earlier one (core/namespace/persist/persist_ops.h).
 *
 * Each path of an operation, and each directory above it, has a queue of the
 * operations at or below it.  An operation may start when it is first in the
 * queues of its own paths, and no earlier operation is on exactly one of its
 * ancestor directories.  Adding or removing an operation therefore takes time
 * proportional to the depth of its paths, however many operations there are.
 *
 * Paths are identified by a hash.  A collision only serializes two operations.
 * This module has no clock and does no I/O.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "wire/schema.h"

/* Embedded in each operation. */
struct order_entry {
	unsigned blocked; /* number of queues that block it; 0: it may start */

	/* private */
	struct order_place *places;
	unsigned n_places, n_first; /* all, and those of its first path */
	uint64_t number;            /* later entries have higher ones */
};

struct order {
	struct map queues; /* by hash of mount and path; initially zeroed */
	uint64_t added;
	uint64_t search; /* Increment it to begin one: order_each_once(). */
};

typedef void (*order_fn)(void *owner, struct order_entry *e);

/* All entries must have been removed. */
void order_close(struct order *o);

/* Adds `e` after all other entries.  Paths are relative to the root of `mount`,
 * which is "". */
void order_add(struct order *o, struct order_entry *e, uint32_t mount,
	       const schema_bytes *paths, unsigned n_paths);
/* Calls `freed`, unless NULL, for each entry that becomes unblocked.  The
 * callback must not modify the order. */
void order_remove(struct order *o, struct order_entry *e, order_fn freed,
		  void *owner);

/* Whether `a` was added before `b`. */
static inline bool order_is_before(const struct order_entry *a,
				   const struct order_entry *b)
{
	return a->number < b->number;
}

/* Whether a later entry waits for `e`, which must be unblocked. */
bool order_blocks_others(const struct order_entry *e);
/* Calls `each` for the earlier entries that `e` waits for, possibly twice for
 * some.  It may omit an entry that one of the others waits for in turn. */
void order_each_blocker(const struct order_entry *e, order_fn each,
			void *owner);
/* Returns one of the earliest entries that `e` waits for, or NULL. */
struct order_entry *order_first_blocker(const struct order_entry *e);
/* Whether any entry is at or below the path. */
bool order_has_below(const struct order *o, uint32_t mount, schema_bytes path);
/* Calls `each` for every entry that overlaps the path, possibly twice for an
 * entry with two paths. */
void order_each(const struct order *o, uint32_t mount, schema_bytes path,
		order_fn each, void *owner);
/* The same, but unless `key` is 0, may omit the entries that this search has
 * visited with the same key or a lower one.  So many paths take linear time. */
void order_each_once(const struct order *o, uint64_t key, uint32_t mount,
		     schema_bytes path, order_fn each, void *owner);

enum order_direction { ORDER_EARLIER, ORDER_LATER };
typedef bool (*order_walk_fn)(void *owner, struct order_entry *e);

/* Visits the entries that overlap the first path of `e`, from the root down,
 * and in each queue the nearest first.  If `each` returns false, it continues
 * with the next queue. */
void order_walk(const struct order_entry *e, enum order_direction to,
		order_walk_fn each, void *owner);
