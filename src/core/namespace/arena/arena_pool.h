/*
 * A pool of an arena's free space, in which neighbouring blocks merge.
 *
 * The free lists of arena.h give a block only to an allocation of the same
 * size.  A namespace that forgets short names and learns long ones would
 * therefore grow without bound.  The pool is a bitmap with one bit for each 8
 * bytes of a zone.  It takes the small blocks that are freed, and serves small
 * allocations of any size.
 *
 * An arena has no pool until arena_pool_step() is called.  The pool lies in the
 * image, and is deterministic like the rest of it.
 */

#pragma once

#include "core/namespace/arena/arena.h"

#define ARENA_POOL_BLOCK_MAX 512 /* bytes */
#define ARENA_POOL_STEP_BYTES                           \
	(UINT64_C(2) << 20) /* that a step can allocate \
			     */

/* Does a bounded part of the work that a pool needs: creates it, extends it
 * over the space that was added, and moves blocks from free lists into it. */
void arena_pool_step(struct arena *a);

/* The bytes that the bitmaps and their tables take. */
uint64_t arena_pool_overhead(const struct arena *a);

/* For arena.c; `size` is rounded. */

/* Returns 0 if a bounded search finds no space. */
uint32_t arena_pool_take(struct arena *a, unsigned zone, size_t size);
/* Returns false if the pool does not take the block. */
bool arena_pool_put(struct arena *a, unsigned zone, uint32_t ref, size_t size);
