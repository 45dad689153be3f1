/*
 * Which workers have copies of a block beside its home, as that has told with
 * what it answered (open_reply.copies, read_reply.copies).
 *
 * A hint, for hot blocks: it holds for some seconds, and who is named may have
 * lost its copy; it then gets the bytes from others.  Belongs to one loop.
 */
#pragma once

#include <stddef.h>

#include "core/policy/placement.h"

#define COPIES_TOLD 16 /* of one block that are remembered */

struct known_copies {
	struct told_copies *told; /* by block; NULL: none yet */
};

void known_copies_close(struct known_copies *k);
/* None: what was known of the block is forgotten. */
void known_copies_learn(struct known_copies *k, struct block_id block,
			const uint32_t *workers, size_t n, uint64_t now_ms);
/* That worker has lost its copy. */
void known_copies_lost(struct known_copies *k, struct block_id block,
		       uint32_t worker);
/* Up to COPIES_TOLD, the home not among them; how many. */
unsigned known_copies_get(const struct known_copies *k, struct block_id block,
			  uint64_t now_ms, uint32_t *out);
