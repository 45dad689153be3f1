/*
 * Measures whether a path that is about to be pinned fits into the cache.
 *
 * It sums the cache space of the files below the path, listing directories from
 * the storage where needed, and of the files that are already pinned elsewhere.
 * Each file counts once per replica.  Partial pins count for nothing, because
 * they yield to the new one.  The work is spread over iterations of the
 * master's loop.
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

/* In bytes.  Files cannot use what the cache directories need themselves. */
struct pin_capacity {
	uint64_t total, usable;
};

struct pin_sums {
	uint64_t below, pinned; /* the space of the pin, and of other pins */
	uint64_t quota_limit;   /* of `below`; UINT64_MAX: there is none */
	uint32_t partial_pins;  /* others; exact only if the pin does not fit */
};

struct pin_space {
	/* Set by the caller. */
	struct journal *journal;
	uint32_t tiers; /* bit mask of the tiers that count; 0: all */

	/* Set by the caller of pin_space_measure(). */
	struct loop *loop;
	struct loader *loader;
	struct pin_capacity capacity;  /* of those tiers */
	struct pin_estimate *estimate; /* is used and updated */
	/* Called once, never before pin_space_measure() returns. */
	void (*done)(struct pin_space *p);

	/* The result.  If err.code is set, a directory could not be listed, and
	 * the sums are too low. */
	struct pin_sums sums;
	struct err err;

	/* private */
	uint64_t within_quotas; /* of `below` */
	bool has_unlisted;      /* directories */
	unsigned slices;        /* of the walk over the other pins */
	char *path;
	uint64_t root;
	struct map quotas; /* directory -> uint64_t, the bytes counted */
	struct tree_walk new;
	struct subtree known; /* replaces `new` if there is no loader */
	bool counting;        /* `below` is being summed */
	uint64_t at;          /* cursor in the policies */
	struct subtree old;
	uint64_t old_root;
	struct task slice;
	bool posted;
};

/* The caller's fields are set, the others zero. */
void pin_space_measure(struct pin_space *p, const struct inode_view *root);

/* Measure only the known entries, at the caller's pace.  A step takes about a
 * millisecond, and returns false after the last one. */
void pin_space_begin(struct pin_space *p, const struct inode_view *root);
bool pin_space_step(struct pin_space *p);
void pin_space_end(struct pin_space *p);

bool pin_fits(const struct pin_sums *s, struct pin_capacity c);
/* The most cache space that a partial pin keeps. */
uint64_t pin_keeps(const struct pin_sums *s, struct pin_capacity c);

/* The capacity of these tiers.  Restarting workers count too, or a rolling
 * restart would make a pin partial for good. */
struct pin_capacity pin_capacity(const struct workers *w, uint32_t tiers);
