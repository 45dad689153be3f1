/*
 * Remembers which workers have extra replicas of a frequently read block.  The
 * block's home worker lists them in its replies (open_reply.copies and
 * read_reply.copies).
 *
 * The entries are only hints, and expire after a few seconds.  A listed worker
 * may have lost its replica, and then fetches the data from other workers.  Use
 * on one loop only.
 */
#pragma once

#include <stddef.h>

#include "core/policy/placement.h"

#define COPIES_TOLD 16 /* replicas remembered per block */

struct known_copies {
	struct told_copies *told; /* hash table; NULL until the first hint */
};

void known_copies_close(struct known_copies *k);
/* Replaces the hint for the block.  If `n` is 0, removes it. */
void known_copies_learn(struct known_copies *k, struct block_id block,
			const uint32_t *workers, size_t n, uint64_t now_ms);
/* Removes a worker that no longer has its replica. */
void known_copies_lost(struct known_copies *k, struct block_id block,
		       uint32_t worker);
/* Stores up to COPIES_TOLD workers in `out`, and returns their number.  The
 * home worker is not included. */
unsigned known_copies_get(const struct known_copies *k, struct block_id block,
			  uint64_t now_ms, uint32_t *out);
