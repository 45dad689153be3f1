#include "core/policy/ghosts.h"

#include <stdlib.h>

#include "base/mem.h"

enum { WAYS = 8, BUCKETS = 128, SEGMENT = WAYS * BUCKETS };

static uint64_t hash_of(uint64_t id)
{
	id ^= id >> 33;
	id *= UINT64_C(0xff51afd7ed558ccd);
	id ^= id >> 33;
	id *= UINT64_C(0xc4ceb9fe1a85ec53);
	return id >> 32 | id << 32;
}

static struct ghost *bucket(const struct ghosts *g, uint32_t hash)
{
	size_t i = hash / BUCKETS & g->mask;

	if (i >= g->n)
		i &= g->mask / 2;
	return g->segments[i] + (size_t)(hash % BUCKETS) * WAYS;
}

/* A free slot, or the one that was wanted longest ago. */
static struct ghost *worst(const struct ghosts *g, uint32_t hash, uint32_t now)
{
	struct ghost *at = bucket(g, hash), *found = at;
	unsigned i;

	for (i = 0; i < WAYS; i++) {
		if (!at[i].tick)
			return &at[i];
		if (now - at[i].tick > now - found->tick)
			found = &at[i];
	}
	return found;
}

/* Adds a segment, which takes about half of the ghosts of an older one. */
static void ghosts_split(struct ghosts *g)
{
	struct ghost *from, *to = mem_array(SEGMENT, sizeof(*to));
	size_t i;

	g->mask |= g->n;
	from = g->segments[g->n & g->mask / 2];
	for (i = 0; i < SEGMENT; i++) {
		if ((from[i].hash / BUCKETS & g->mask) != g->n)
			continue;
		to[i] = from[i];
		from[i] = (struct ghost){ 0 };
	}
	g->segments[g->n++] = to;
}

void ghosts_resize(struct ghosts *g, size_t n)
{
	while (!g->wanted || ghosts_capacity(g) < n)
		g->wanted = g->wanted ? g->wanted * 2 : 1;
	g->segments =
		mem_resize(g->segments, g->wanted, sizeof(struct ghost *));
	if (!g->n)
		g->segments[g->n++] = mem_array(SEGMENT, sizeof(struct ghost));
}

size_t ghosts_capacity(const struct ghosts *g)
{
	return g->wanted * SEGMENT;
}

void ghosts_close(struct ghosts *g)
{
	while (g->n)
		free(g->segments[--g->n]);
	free(g->segments);
	*g = (struct ghosts){ 0 };
}

struct ghost *ghosts_find(const struct ghosts *g, uint64_t id)
{
	const uint64_t bits = hash_of(id);
	const uint32_t hash = (uint32_t)bits;
	struct ghost *at = bucket(g, hash);
	unsigned i;

	for (i = 0; i < WAYS; i++)
		if (at[i].tick && at[i].hash == hash &&
		    at[i].check == bits >> 48)
			return &at[i];
	return NULL;
}

struct ghost *ghosts_add(struct ghosts *g, uint64_t id, uint32_t now)
{
	const uint64_t bits = hash_of(id);
	const uint32_t hash = (uint32_t)bits;
	struct ghost *added;

	if (g->n < g->wanted)
		ghosts_split(g);
	added = worst(g, hash, now);
	*added = (struct ghost){
		.hash = hash,
		.check = (uint16_t)(bits >> 48),
		.tick = now,
		.gap = GHOST_NO_GAP,
		.gap_before = GHOST_NO_GAP,
	};
	return added;
}
