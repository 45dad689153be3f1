/*
 * Where blocks go, and which workers there are.  Pure.
 *
 * Every block has one home: weighted rendezvous hashing over the live workers,
 * so that all clients, workers and masters of one epoch name the same one, and
 * a worker that comes or goes moves its own share only.  Scores are integers
 * (fixed-point logarithm): hosts with different C libraries must agree.
 *
 * A request carries the epoch; who knows a newer one answers ERR_WRONG_EPOCH.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct block_id {
	uint64_t file;  /* the master's, of (inode, version) */
	uint32_t index; /* of the block in the file */
};

struct placement_worker {
	uint32_t id;     /* never 0 */
	uint32_t zone;   /* see struct failure_domain */
	uint64_t weight; /* bytes of capacity; 0: gets no block */
};

/* The live workers of one epoch; the array is the caller's, in any order. */
struct worker_set {
	uint64_t epoch;
	const struct placement_worker *workers;
	unsigned n;
};

/* The worker that serialises the block; 0 if there is none. */
uint32_t placement_home(const struct worker_set *set, struct block_id block);

/* Whether `worker`, which is in the set, is the block's home.  Much faster than
 * placement_home() if it is not. */
bool placement_is_home(const struct worker_set *set, struct block_id block,
		       const struct placement_worker *worker);

/* Up to `max` workers (16 at most), best first, the home at their head; how
 * many. */
unsigned placement_order(const struct worker_set *set, struct block_id block,
			 uint32_t *out, unsigned max);

/* ---- spreading replicas ---- */

/* The hashes of a worker's host name and zone.  0 matches no other worker. */
struct failure_domain {
	uint32_t host, zone;
};

/* Returns 0 only for an empty name. */
uint32_t placement_label(const char *name, size_t len);

/* Reasons against a worker, which are summed.  Each outweighs the earlier ones.
 */
enum placement_cost {
	COST_SAME_ZONE =
		1 << 2, /* Smaller costs are the caller's preferences. */
	COST_SAME_HOST = 1 << 8,
	COST_UNHEALTHY = 1 << 14,
	COST_EXCLUDED = 1 << 20, /* never chosen */
};

/* The cost of having replicas in both domains. */
unsigned placement_overlap(struct failure_domain a, struct failure_domain b);

typedef unsigned placement_cost_fn(const void *context,
				   const struct placement_worker *worker);

/* The first in placement order of the workers with the least cost, or NULL. */
const struct placement_worker *placement_cheapest(const struct worker_set *set,
						  struct block_id block,
						  placement_cost_fn *cost_of,
						  const void *context);

/* Like placement_order(), but each worker after the home is from a zone with
 * the fewest replicas so far.  Without zones, the result is the same. */
unsigned placement_spread(const struct worker_set *set, struct block_id block,
			  uint32_t *out, unsigned max);
