#include "core/namespace/arena/arena.h"

#include <string.h>

#include "core/namespace/arena/arena_pool.h"

#define FINE     512 /* classes are 8 bytes apart up to here, */
#define QUARTERS 4   /* then so many to a power of two */

/* A size's class, and the size that the class has. */
static unsigned class_of(size_t size, size_t *rounded)
{
	unsigned shift;
	size_t ops;

	if (size <= FINE) {
		ops = size ? (size + 7) / 8 : 1;
		*rounded = ops * 8;
		return (unsigned)ops - 1;
	}
	shift = 61 - (unsigned)__builtin_clzll(size - 1); /* a quarter */
	ops = ((size - 1) >> shift) + 1;                  /* 5 to 8 */
	*rounded = ops << shift;
	return FINE / 8 + (shift - 7) * QUARTERS + (unsigned)(ops - 5);
}

size_t arena_round(size_t size)
{
	size_t rounded;

	class_of(size, &rounded);
	return rounded;
}

static bool zone_exists(const struct arena *a, unsigned zone)
{
	return !zone || (a->zones->n_extents && a->zones->header[zone]);
}

static struct arena_state *zone_state(const struct arena *a, unsigned zone)
{
	return zone ? &arena_zone(a, zone)->state : a->state;
}

struct arena_state *arena_zone_state(const struct arena *a, unsigned zone)
{
	return zone_exists(a, zone) ? zone_state(a, zone) : NULL;
}

/* Appends an extent for the zone's header to the image. */
static struct arena_zone *zone_add_header(struct arena *a, unsigned zone)
{
	a->zones->header[zone] = a->zones->n_extents++;
	return memset(arena_zone(a, zone), 0, sizeof(struct arena_zone));
}

/* Gives zone 0 a table of extents, in which its bytes stay where they are. */
static void divide_into_extents(struct arena *a)
{
	const uint32_t n =
		(uint32_t)((a->state->used + ARENA_EXTENT - 1) / ARENA_EXTENT);
	struct arena_zone *z;

	a->zones->n_extents = n;
	z = zone_add_header(a, 0);
	for (; z->n_extents < n; z->n_extents++)
		z->extent[z->n_extents] = z->n_extents;
}

/* The zone allocates from the rest of its header's extent. */
static void zone_create(struct arena *a, unsigned zone)
{
	struct arena_zone *z;

	if (!a->zones->n_extents)
		divide_into_extents(a);
	z = zone_add_header(a, zone);
	z->extent[z->n_extents++] = a->zones->header[zone];
	z->state.used = (sizeof(*z) + 63) & ~(size_t)63;
}

/* Returns the offset in the zone, at or after `offset`, of `size` bytes that
 * are contiguous in the image. */
static uint64_t zone_extend(struct arena *a, unsigned zone, uint64_t offset,
			    size_t size)
{
	struct arena_zone *z = arena_zone(a, zone);

	if (offset + size <= z->n_extents * ARENA_EXTENT)
		return offset;
	if (z->extent[z->n_extents - 1] + 1 != a->zones->n_extents)
		offset = z->n_extents * ARENA_EXTENT;
	assert(offset + size <= ARENA_ZONE_BYTES);
	while (z->n_extents * ARENA_EXTENT < offset + size)
		z->extent[z->n_extents++] = a->zones->n_extents++;
	return offset;
}

uint32_t arena_alloc_in(struct arena *a, unsigned zone, size_t size)
{
	size_t rounded;
	const unsigned c = class_of(size, &rounded);
	struct arena_state *s;
	uint32_t ref;

	assert(c < ARENA_CLASSES && zone < ARENA_ZONES);
	if (!zone_exists(a, zone))
		zone_create(a, zone);
	s = zone_state(a, zone);
	s->live += rounded;
	ref = s->free[c];
	if (ref) {
		s->free[c] = *(uint32_t *)arena_at_in(a, zone, ref);
	} else if (!(ref = arena_pool_take(a, zone, rounded))) {
		if (rounded >= 4096)
			s->used = (s->used + 63) & ~UINT64_C(63);
		if (a->zones->n_extents)
			s->used = zone_extend(a, zone, s->used, rounded);
		ref = (uint32_t)(s->used / 8);
		s->used += rounded;
		assert(s->used <= ARENA_ZONE_BYTES);
	}
	memset(arena_at_in(a, zone, ref), 0, rounded);
	return ref;
}

void arena_free_in(struct arena *a, unsigned zone, uint32_t ref, size_t size)
{
	size_t rounded;
	const unsigned c = class_of(size, &rounded);
	struct arena_state *s;

	if (!ref)
		return;
	s = zone_state(a, zone);
	assert(s->live >= rounded);
	s->live -= rounded;
	if (arena_pool_put(a, zone, ref, rounded))
		return;
	*(uint32_t *)arena_at_in(a, zone, ref) = s->free[c];
	s->free[c] = ref;
}

uint32_t arena_alloc(struct arena *a, size_t size)
{
	return arena_alloc_in(a, 0, size);
}

void arena_free(struct arena *a, uint32_t ref, size_t size)
{
	arena_free_in(a, 0, ref, size);
}

uint64_t arena_length(const struct arena *a)
{
	return a->zones->n_extents ? a->zones->n_extents * ARENA_EXTENT
				   : a->state->used;
}

uint64_t arena_live(const struct arena *a)
{
	uint64_t live = a->state->live;

	if (!a->zones->n_extents)
		return live;
	for (unsigned zone = 1; zone < ARENA_ZONES; zone++)
		if (zone_exists(a, zone))
			live += zone_state(a, zone)->live;
	return live;
}

uint64_t arena_fullest_zone(const struct arena *a)
{
	uint64_t most = a->state->used;

	if (!a->zones->n_extents)
		return most;
	for (unsigned zone = 1; zone < ARENA_ZONES; zone++)
		if (zone_exists(a, zone) && zone_state(a, zone)->used > most)
			most = zone_state(a, zone)->used;
	return most;
}

static bool zone_is_valid(const struct arena *a, unsigned zone)
{
	const uint32_t in_image = a->zones->n_extents;
	const struct arena_zone *z;

	if (!a->zones->header[zone] || a->zones->header[zone] >= in_image)
		return false;
	z = arena_zone(a, zone);
	if (!z->n_extents || z->n_extents > ARRAY_SIZE(z->extent) ||
	    zone_state(a, zone)->used > z->n_extents * ARENA_EXTENT ||
	    zone_state(a, zone)->live > zone_state(a, zone)->used)
		return false;
	for (uint32_t i = 0; i < z->n_extents; i++)
		if (z->extent[i] >= in_image)
			return false;
	return true;
}

bool arena_is_valid(const struct arena *a, uint64_t len)
{
	if (arena_length(a) != len)
		return false;
	if (!a->zones->n_extents)
		return a->state->live <= len && len <= ARENA_ZONE_BYTES;
	for (unsigned zone = 0; zone < ARENA_ZONES; zone++)
		if (zone_exists(a, zone) && !zone_is_valid(a, zone))
			return false;
	return true;
}

bool arena_contains(const struct arena *a, unsigned zone, uint32_t ref,
		    size_t size)
{
	const unsigned char *at;

	if (!ref || !zone_exists(a, zone) ||
	    (uint64_t)ref * 8 + size > zone_state(a, zone)->used)
		return false;
	at = arena_at_in(a, zone, ref);
	return (uint64_t)(at - a->base) + size <= arena_length(a);
}
