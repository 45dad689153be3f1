/*
 * An allocator over one piece of memory that is its own image.
 *
 * An allocation is named by a `ref`, its offset in units of 8 bytes, and never
 * moves; 0 is none.  Sizes are rounded up to size classes with a free list
 * each; only arena_pool.h splits and joins blocks.  The same calls give the
 * same refs and the same bytes, padding too.
 *
 * A ref has 32 bits, so it reaches 32 GiB.  A larger arena has several *zones*,
 * each with its own refs and free lists.  Functions without a zone argument use
 * zone 0.  As long as no other zone has been used, offsets in zone 0 are
 * offsets in the image, as they are in release 0.2.0.  From then on the image
 * is a sequence of *extents*, and each zone has a table of the extents that it
 * owns.  So the image stays one piece of memory without holes.
 *
 * Units: bytes.  The caller knows the size of what it frees.  Thread safety:
 * none.
 */

#pragma once

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

#define ARENA_ZONE_BYTES (UINT64_C(8) << 32)
#define ARENA_ZONES      64
#define ARENA_EXTENT     (UINT64_C(2) << 20) /* a huge page */
#define ARENA_CLASSES    160

/* How much more than their size some allocations can add to an image with
 * zones: each zone may need a header and start an extent. */
#define ARENA_ZONES_SLACK (2 * ARENA_ZONES * ARENA_EXTENT)

/* The allocator of one zone.  The caller provides that of zone 0. */
struct arena_state {
	uint64_t used; /* from the start on; all that was ever allocated */
	uint64_t live; /* allocated and not freed, rounded as allocated */
	uint32_t free[ARENA_CLASSES]; /* of the same size, linked */
};

/* Lies at the start of an extent. */
struct arena_zone {
	struct arena_state state; /* unused in zone 0 */
	uint32_t n_extents;
	/* Where the zone's extents are in the image, by their numbers. */
	uint32_t extent[ARENA_ZONE_BYTES / ARENA_EXTENT];
};

/* All zero as long as only zone 0 has been used. */
struct arena_zones {
	uint32_t n_extents;           /* in the image */
	uint32_t header[ARENA_ZONES]; /* extent of the arena_zone; 0: unused */
};

/* A handle.  It lies outside the image, and points into it. */
struct arena {
	unsigned char *base;
	struct arena_state *state;
	struct arena_zones *zones;
};

static inline struct arena_zone *arena_zone(const struct arena *a,
					    unsigned zone)
{
	assert(a->zones->header[zone]);
	return (void *)(a->base + a->zones->header[zone] * ARENA_EXTENT);
}

static inline void *arena_at_in(const struct arena *a, unsigned zone,
				uint32_t ref)
{
	const uint64_t offset = (uint64_t)ref * 8;
	const struct arena_zone *z;

	if (!a->zones->n_extents) {
		assert(!zone && ref && offset < a->state->used);
		return a->base + offset;
	}
	z = arena_zone(a, zone);
	assert(ref && offset < (zone ? z->state.used : a->state->used));
	return a->base + z->extent[offset / ARENA_EXTENT] * ARENA_EXTENT +
	       offset % ARENA_EXTENT;
}

static inline void *arena_at(const struct arena *a, uint32_t ref)
{
	return arena_at_in(a, 0, ref);
}

/* Zeroed, aligned to 8 bytes, from 4 KiB on to 64.  The caller has made sure
 * that there is room. */
uint32_t arena_alloc(struct arena *a, size_t size) MUST_CHECK;
void arena_free(struct arena *a, uint32_t ref, size_t size);

uint32_t arena_alloc_in(struct arena *a, unsigned zone, size_t size) MUST_CHECK;
void arena_free_in(struct arena *a, unsigned zone, uint32_t ref, size_t size);

/* What an allocation of `size` takes. */
size_t arena_round(size_t size);

/* Returns NULL if the zone has not been used. */
struct arena_state *arena_zone_state(const struct arena *a, unsigned zone);

/* The length of the image. */
uint64_t arena_length(const struct arena *a);
/* The bytes that are allocated and not freed, in all zones. */
uint64_t arena_live(const struct arena *a);
/* The bytes that the fullest zone has used, of ARENA_ZONE_BYTES. */
uint64_t arena_fullest_zone(const struct arena *a);

/* For an image that was read from a file: whether its totals and the tables of
 * its zones fit a length of `len`. */
bool arena_is_valid(const struct arena *a, uint64_t len);
/* Whether `size` bytes at `ref` lie inside the zone, in a valid image. */
bool arena_contains(const struct arena *a, unsigned zone, uint32_t ref,
		    size_t size);
