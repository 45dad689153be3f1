/*
 * The bitmap of free space (arena_pool.h).
 *
 * There is one bitmap for each extent of a zone, and no allocation crosses an
 * extent.  Allocation is next fit, with a separate position for each size, so a
 * large block does not skip the holes that small ones can use.
 */

#include "core/namespace/arena/arena_pool.h"

enum {
	UNIT = 8, /* bytes per bit, and per ref */
	SIZES = ARENA_POOL_BLOCK_MAX / UNIT,
	EXTENT_UNITS = ARENA_EXTENT / UNIT,
	BITMAP_BYTES = EXTENT_UNITS / 8,
	/* No allocation is of this size class, so its list is the pool's ref.
	 */
	POOL_CLASS = ARENA_CLASSES - 1,
	SEARCH_STEPS = 512, /* of one allocation */
	/* With a smaller part of the zone free, a search is not worth it. */
	LEAST_FREE_PART = 32,
	STEP_BITMAPS = 8,
	STEP_BLOCKS = 4096,
};

static_assert(SIZES == 64, "the bits of a block fit into one word");

struct pool_extent {
	uint32_t bitmap; /* ref; a set bit is a free unit */
	uint32_t n_free; /* units */
};

struct pool {
	uint64_t n_free; /* units */
	uint32_t n_extents;
	uint32_t next[SIZES]; /* where the search for each size continues */
	struct pool_extent extent[ARENA_ZONE_BYTES / ARENA_EXTENT];
};

/* Returns NULL if the zone has no pool. */
static struct pool *pool_of(const struct arena *a, unsigned zone)
{
	const struct arena_state *s = arena_zone_state(a, zone);

	return s && s->free[POOL_CLASS]
		       ? arena_at_in(a, zone, s->free[POOL_CLASS])
		       : NULL;
}

/* The 64 bits from bit `at` on.  Those behind the extent's end are 0. */
static uint64_t bitmap_read(const uint64_t *bitmap, uint32_t at)
{
	const uint32_t word = at / 64, shift = at % 64;
	uint64_t bits = bitmap[word] >> shift;

	if (shift && word + 1 < EXTENT_UNITS / 64)
		bits |= bitmap[word + 1] << (64 - shift);
	return bits;
}

static uint64_t low_bits(uint32_t n)
{
	return UINT64_MAX >> (64 - n);
}

static void bitmap_flip(uint64_t *bitmap, uint32_t at, uint32_t n)
{
	const uint32_t word = at / 64, shift = at % 64;

	bitmap[word] ^= low_bits(n) << shift;
	if (shift + n > 64)
		bitmap[word + 1] ^= low_bits(n) >> (64 - shift);
}

bool arena_pool_put(struct arena *a, unsigned zone, uint32_t ref, size_t size)
{
	const uint32_t at = ref % EXTENT_UNITS, n = (uint32_t)(size / UNIT);
	struct pool *p = pool_of(a, zone);
	struct pool_extent *e;
	uint64_t *bitmap;
	uint32_t here;

	/* A block can reach into the next extent. */
	if (!p || size > ARENA_POOL_BLOCK_MAX ||
	    (ref + (uint64_t)n - 1) / EXTENT_UNITS >= p->n_extents)
		return false;
	here = at + n > EXTENT_UNITS ? EXTENT_UNITS - at : n;
	e = &p->extent[ref / EXTENT_UNITS];
	bitmap = arena_at_in(a, zone, e->bitmap);
	assert(!(bitmap_read(bitmap, at) & low_bits(here)));
	bitmap_flip(bitmap, at, here);
	e->n_free += here;
	if (here < n) {
		bitmap_flip(arena_at_in(a, zone, e[1].bitmap), 0, n - here);
		e[1].n_free += n - here;
	}
	p->n_free += n;
	return true;
}

/* How far the next run of set bits can be from the start of `bits`. */
static uint32_t distance_to_next_run(uint64_t bits)
{
	const uint64_t later = bits & (bits + 1); /* without a run at bit 0 */

	return later ? (uint32_t)__builtin_ctzll(later) : 64;
}

uint32_t arena_pool_take(struct arena *a, unsigned zone, size_t size)
{
	const uint32_t n = (uint32_t)(size / UNIT);
	struct pool *p = pool_of(a, zone);
	uint32_t *next;

	if (!p || size > ARENA_POOL_BLOCK_MAX ||
	    p->n_free * UNIT * LEAST_FREE_PART <
		    arena_zone_state(a, zone)->used)
		return 0;
	next = &p->next[n - 1];
	for (unsigned step = 0; step < SEARCH_STEPS; step++) {
		struct pool_extent *e;
		uint64_t *bitmap, bits;
		uint32_t at;

		if (*next / EXTENT_UNITS >= p->n_extents)
			*next = 0;
		e = &p->extent[*next / EXTENT_UNITS];
		at = *next % EXTENT_UNITS;
		if (e->n_free < n) {
			*next += EXTENT_UNITS - at;
			continue;
		}
		bitmap = arena_at_in(a, zone, e->bitmap);
		bits = bitmap_read(bitmap, at);
		if ((bits & low_bits(n)) != low_bits(n)) {
			*next += distance_to_next_run(bits);
			continue;
		}
		bitmap_flip(bitmap, at, n);
		e->n_free -= n;
		p->n_free -= n;
		*next += n;
		return *next - n;
	}
	return 0;
}

/* Returns how many allocations it has made, at most `most`. */
static unsigned pool_extend(struct arena *a, unsigned zone, unsigned most)
{
	struct arena_state *s = arena_zone_state(a, zone);
	unsigned made = 0;
	struct pool *p;

	if (most && !s->free[POOL_CLASS]) {
		s->free[POOL_CLASS] = arena_alloc_in(a, zone, sizeof(*p));
		made++;
	}
	p = pool_of(a, zone);
	for (; made < most && p->n_extents * ARENA_EXTENT < s->used; made++) {
		const uint32_t bitmap = arena_alloc_in(a, zone, BITMAP_BYTES);

		p->extent[p->n_extents++].bitmap = bitmap;
	}
	return made;
}

/* Returns how many blocks it has moved, at most `most`. */
static unsigned pool_drain_lists(struct arena *a, unsigned zone, unsigned most)
{
	uint32_t *list = arena_zone_state(a, zone)->free;
	unsigned moved = 0;

	for (size_t c = 0; c < SIZES; c++)
		for (; moved < most && list[c] &&
		       arena_pool_put(a, zone, list[c], (c + 1) * UNIT);
		     moved++)
			list[c] = *(uint32_t *)arena_at_in(a, zone, list[c]);
	return moved;
}

void arena_pool_step(struct arena *a)
{
	unsigned bitmaps = STEP_BITMAPS, blocks = STEP_BLOCKS;

	for (unsigned zone = 0; zone < ARENA_ZONES; zone++) {
		if (!arena_zone_state(a, zone))
			continue;
		bitmaps -= pool_extend(a, zone, bitmaps);
		blocks -= pool_drain_lists(a, zone, blocks);
	}
}

uint64_t arena_pool_overhead(const struct arena *a)
{
	uint64_t bytes = 0;

	for (unsigned zone = 0; zone < ARENA_ZONES; zone++) {
		const struct pool *p = pool_of(a, zone);

		if (p)
			bytes += arena_round(sizeof(*p)) +
				 p->n_extents * arena_round(BITMAP_BYTES);
	}
	return bytes;
}
