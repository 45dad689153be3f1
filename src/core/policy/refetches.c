/* Implements refetches.h. */

#include "core/policy/refetches.h"

static uint64_t refetches_mix(uint64_t x)
{
	for (int round = 0; round < 3; round++) {
		x *= UINT64_C(0x9e3779b97f4a7c15);
		x ^= x >> 32;
	}
	return x;
}

static void refetches_halve(struct refetches *r)
{
	struct map kept = { 0 };
	const struct map_slot *slot;
	size_t at = 0;

	r->mask = r->mask << 1 | 1;
	while ((slot = map_next(&r->sample, &at)))
		if (!(slot->key & r->mask))
			map_put(&kept, slot->key, r);
	map_close(&r->sample);
	r->sample = kept;
}

uint64_t refetches_note(struct refetches *r, uint64_t file, uint64_t page,
			uint64_t now_ms)
{
	const uint64_t hash = refetches_mix(refetches_mix(file) + page);

	if (now_ms - r->began_ms >= REFETCHES_RESTART_MS)
		refetches_close(r);
	if (!r->sample.used)
		r->began_ms = now_ms;
	if (hash & r->mask)
		return 0;
	if (map_put(&r->sample, hash, r))
		return r->mask + 1;
	if (r->sample.used >= REFETCHES_SAMPLE_MAX)
		refetches_halve(r);
	return 0;
}

void refetches_close(struct refetches *r)
{
	map_close(&r->sample);
	*r = (struct refetches){ 0 };
}
