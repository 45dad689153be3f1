#include "core/policy/ghosts.h"

#include <stdlib.h>

#include "base/mem.h"

enum { WAYS = 8 };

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
	return g->slots + (hash & (g->n_buckets - 1)) * WAYS;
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

void ghosts_resize(struct ghosts *g, size_t n)
{
	struct ghosts old = *g;
	size_t i;

	g->n_buckets = old.n_buckets ? old.n_buckets : 16;
	while (g->n_buckets * WAYS < n)
		g->n_buckets *= 2;
	if (g->n_buckets == old.n_buckets)
		return;
	g->slots = mem_array(g->n_buckets * WAYS, sizeof(*g->slots));
	for (i = 0; i < old.n_buckets * WAYS; i++)
		if (old.slots[i].tick)
			*worst(g, old.slots[i].hash, old.slots[i].tick) =
				old.slots[i];
	free(old.slots);
}

size_t ghosts_capacity(const struct ghosts *g)
{
	return g->n_buckets * WAYS;
}

void ghosts_close(struct ghosts *g)
{
	free(g->slots);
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
	struct ghost *added = worst(g, hash, now);

	*added = (struct ghost){
		.hash = hash,
		.check = (uint16_t)(bits >> 48),
		.tick = now,
		.gap = GHOST_NO_GAP,
		.gap_before = GHOST_NO_GAP,
	};
	return added;
}
