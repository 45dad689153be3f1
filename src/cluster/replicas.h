/*
 * Remembers which workers have extra replicas of a frequently read block.  The
 * home worker, which hashing assigns to the block, lists them in its replies
 * (open_reply.copies and read_reply.copies).
 *
 * The entries are only hints, and expire after a few seconds.  A listed worker
 * may have lost its replica, and then fetches the data from other workers.  Use
 * on one loop only.
 */
#pragma once

#include <stddef.h>

#include "core/policy/placement.h"

#define REPLICA_HINTS_MAX 16 /* replicas remembered per block */

struct replica_hints {
	struct replica_hint *slots; /* hash table; NULL until the first hint */
};

void replica_hints_close(struct replica_hints *k);
/* Replaces the hint for the block.  If `n` is 0, removes it. */
void replica_hints_learn(struct replica_hints *k, struct block_id block,
			 const uint32_t *workers, size_t n, uint64_t now_ms);
/* Removes a worker that no longer has its replica. */
void replica_hints_lost(struct replica_hints *k, struct block_id block,
			uint32_t worker);
/* Stores up to REPLICA_HINTS_MAX workers in `out`, and returns their number.
 * The home worker is not included. */
unsigned replica_hints_get(const struct replica_hints *k, struct block_id block,
			   uint64_t now_ms, uint32_t *out);
