/*
 * The directories of the files that a cache holds or is asked for: which of
 * them form one data set, and which are idle.
 *
 * A directory is idle when none of its files has been read for the idle time,
 * unless a slow epoch over an ancestor will come back to it.  A shuffled epoch
 * *roams*: it keeps moving between subdirectories, and reads little in each.
 * An ordered one *tours*: it reads each in bulk.  That looks like one job after
 * another, so it keeps nothing in use until it returns to the same data.
 *
 * The table is bounded: small directories are merged into their parents.
 * Pure; not thread-safe.  Units: bytes and milliseconds.
 */
#pragma once

#include "base/map.h"
#include "core/policy/reuse.h"

struct tree;

struct trees {
	uint64_t idle_ms;
	struct tree **all; /* by evict_node.dir; the root is the first */
	uint32_t n, hand;
	struct map by_key;
	struct list by_use; /* the least recently used first */
	struct list idle;   /* in the order of eviction */
	uint64_t bytes, idle_bytes;
	uint64_t next_check; /* when `idle` is out of date */
	/* The latest start of a data set that was then read twice, and three
	 * times. */
	uint64_t read_twice, read_thrice;
};

void trees_init(struct trees *t, uint64_t idle_ms);
void trees_close(struct trees *t);

/* As the evictor's operations of the same names.  Files that are `written` keep
 * their place here, but are never among the idle ones. */
void trees_insert(struct trees *t, struct evict_node *n,
		  const struct evict_place *place);
void trees_remove(struct trees *t, struct evict_node *n);
void trees_resize(struct trees *t, struct evict_node *n, uint64_t size);
struct evict_place trees_place(const struct trees *t,
			       const struct evict_node *n);

/* Records a read, and its visit if it has one.  It needs `n` or a place.
 * Updates `used_ms` and `written` of the node. */
void trees_read(struct trees *t, struct evict_node *n,
		const struct evict_read *read, const struct visit *v);

/* The epochs that made the repeated visit `v` at `place`, which may be NULL,
 * have read all their data since this time.  0: no such time is known. */
uint64_t trees_horizon(const struct trees *t, const struct evict_place *place,
		       const struct visit *v);

/* Updates `idle_bytes`, and the answers of the two functions below.  A
 * directory that was used since `expected` is not idle. */
void trees_find_idle(struct trees *t, uint64_t now, uint64_t expected);
bool trees_is_idle(const struct trees *t, const struct evict_node *n);
/* The first idle file if `after` is NULL, else the next; NULL at the end. */
struct evict_node *trees_next_idle(const struct trees *t,
				   const struct evict_node *after);
