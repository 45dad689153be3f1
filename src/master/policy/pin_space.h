/*
 * Measures whether a path that is about to be pinned fits into the cache.
 *
 * It sums the bytes below the path, listing directories from the storage where
 * needed, and the bytes that are already pinned elsewhere.  Each file counts
 * once per replica.  Partial pins count for nothing, because they yield to the
 * new one.  The work is spread over iterations of the master's loop.
 *
 * The walk over the other pins ends after 10,000 inodes if a recent measurement
 * shows that there is enough space.  A pin is never made partial on the basis
 * of that estimate.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/policy/rules.h"
#include "core/namespace/tree/subtree.h"
#include "master/metadata/tree_walk.h"
#include "master/workers/workers.h"

/* An upper bound for the pinned bytes, except for files that have been added
 * below a pin since it was measured.  All zeros means unknown. */
struct pin_estimate {
	uint64_t bytes;
	uint64_t until_ms; /* loop time */
};

struct pin_space {
	/* Set by the caller. */
	struct loop *loop;
	struct journal *journal;
	struct loader *loader;
	uint32_t tiers;    /* bit mask of the tiers that count; 0: all */
	uint64_t capacity; /* of those tiers */
	struct pin_estimate *estimate; /* is used and updated */
	/* Called once, never before pin_space_measure() returns. */
	void (*done)(struct pin_space *p);

	/* The result: bytes that the pin covers, and bytes of other pins. */
	uint64_t below, pinned;
	uint64_t within_quotas; /* of `below` */
	uint32_t partial_pins;  /* others; exact only if the pin does not fit */

	/* private */
	unsigned slices; /* of the walk over the other pins */
	char *path;
	uint64_t root;
	struct map quotas; /* directory -> uint64_t, the bytes counted */
	struct tree_walk new;
	bool counting; /* `below` is being summed */
	uint64_t at;   /* cursor in the policies */
	struct subtree old;
	uint64_t old_root;
	struct task slice;
	bool posted;
};

/* The caller's fields are set, the others zero. */
void pin_space_measure(struct pin_space *p, const struct inode_view *root);

/* For a measured pin that does not fit, the most bytes that it keeps. */
uint64_t pin_space_keeps(const struct pin_space *p);

/* The total capacity of these tiers, in bytes.  Restarting workers count too,
 * or a rolling restart would make a pin partial for good. */
uint64_t pin_capacity(const struct workers *w, uint32_t tiers);
