/*
 * Which steps may begin: those that overlap no earlier one
 * (core/namespace/persist_ops.h).
 *
 * Each path that a step names, and each directory above it, has a queue of the
 * steps that are at or below it.  A step may begin when it is the first at its
 * own paths, and no earlier one is exactly at a directory above.  So adding and
 * removing one costs the depth of its paths, however many there are.
 *
 * Paths are known by a hash; two that share one are only taken in turns.
 * Decides only: no clock, no I/O.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "wire/schema.h"

/* Embedded in a step. */
struct order_entry {
	unsigned blocked; /* in so many queues; 0: it may begin */

	/* private */
	struct order_place *places;
	unsigned n_places;
	uint64_t number; /* later entries have higher ones */
};

struct order {
	struct map queues; /* by hash of mount and path; zeroed at first */
	uint64_t added;
};

typedef void (*order_fn)(void *owner, struct order_entry *e);

/* All entries were removed. */
void order_close(struct order *o);

/* `e` is later than all others.  Paths lie below the root of `mount`, which is
 * "". */
void order_add(struct order *o, struct order_entry *e, uint32_t mount,
	       const schema_bytes *paths, unsigned n_paths);
/* `freed` comes for each entry that may begin from now on, and changes nothing
 * here; it may be NULL. */
void order_remove(struct order *o, struct order_entry *e, order_fn freed,
		  void *owner);

/* Whether a later one waits for `e`, which may begin. */
bool order_holds_up(const struct order_entry *e);
/* Calls for the earlier entries that `e` waits for, perhaps twice for some.  It
 * may leave out those that one of them waits for in turn. */
void order_each_blocker(const struct order_entry *e, order_fn each,
			void *owner);
/* Whether any entry is at or below the path. */
bool order_has_below(const struct order *o, uint32_t mount, schema_bytes path);
/* Calls for each entry that overlaps the path, for one with two paths perhaps
 * twice. */
void order_each(const struct order *o, uint32_t mount, schema_bytes path,
		order_fn each, void *owner);
