/* A small direct-mapped cache from a block to the workers that have replicas of
 * it.  Entries expire after HOLD_MS. */

#include "cluster/replicas.h"

#include <stdbool.h>
#include <stdlib.h>

#include "base/mem.h"

#define SLOTS   1024 /* a power of two */
#define HOLD_MS 10000

struct told_copies {
	struct block_id block;
	unsigned n; /* 0: the slot is empty */
	uint64_t until_ms;
	uint32_t workers[COPIES_TOLD];
};

void known_copies_close(struct known_copies *k)
{
	free(k->told);
	k->told = NULL;
}

/* The block's slot, which may currently hold a different block. */
static struct told_copies *place_of(const struct known_copies *k,
				    struct block_id block)
{
	const uint64_t hash =
		(block.file + block.index) * UINT64_C(0x9e3779b97f4a7c15);

	return &k->told[(hash >> 32) % SLOTS];
}

static bool is_of(const struct told_copies *t, struct block_id block)
{
	return t->n && t->block.file == block.file &&
	       t->block.index == block.index;
}

void known_copies_learn(struct known_copies *k, struct block_id block,
			const uint32_t *workers, size_t n, uint64_t now_ms)
{
	struct told_copies *t;

	if (!k->told && !n)
		return;
	if (!k->told)
		k->told = mem_array(SLOTS, sizeof(*k->told));
	t = place_of(k, block);
	if (!n && !is_of(t, block))
		return;
	t->block = block;
	t->until_ms = now_ms + HOLD_MS;
	for (t->n = 0; t->n < n && t->n < COPIES_TOLD; t->n++)
		t->workers[t->n] = workers[t->n];
}

void known_copies_lost(struct known_copies *k, struct block_id block,
		       uint32_t worker)
{
	struct told_copies *t = k->told ? place_of(k, block) : NULL;
	unsigned i;

	if (!t || !is_of(t, block))
		return;
	for (i = 0; i < t->n; i++)
		if (t->workers[i] == worker)
			t->workers[i--] = t->workers[--t->n];
}

unsigned known_copies_get(const struct known_copies *k, struct block_id block,
			  uint64_t now_ms, uint32_t *out)
{
	const struct told_copies *t = k->told ? place_of(k, block) : NULL;
	unsigned i;

	if (!t || !is_of(t, block) || now_ms >= t->until_ms)
		return 0;
	for (i = 0; i < t->n; i++)
		out[i] = t->workers[i];
	return t->n;
}
