/* A small direct-mapped cache from a block to the workers that have replicas of
 * it.  Entries expire after HOLD_MS. */

#include "cluster/replicas.h"

#include <stdlib.h>

#include "base/mem.h"

#define SLOTS   1024 /* a power of two */
#define HOLD_MS 10000

struct replica_hint {
	struct block_id block;
	unsigned n; /* 0: the slot is empty */
	uint64_t until_ms;
	uint32_t workers[REPLICA_HINTS_MAX];
};

void replica_hints_close(struct replica_hints *k)
{
	free(k->slots);
	k->slots = NULL;
}

/* The block's slot, which may currently hold a different block. */
static struct replica_hint *slot_of(const struct replica_hints *k,
				    struct block_id block)
{
	const uint64_t hash =
		(block.file + block.index) * UINT64_C(0x9e3779b97f4a7c15);

	return &k->slots[(hash >> 32) % SLOTS];
}

static bool slot_holds(const struct replica_hint *t, struct block_id block)
{
	return t->n && t->block.file == block.file &&
	       t->block.index == block.index;
}

void replica_hints_learn(struct replica_hints *k, struct block_id block,
			 const uint32_t *workers, size_t n, uint64_t now_ms)
{
	struct replica_hint *t;

	if (!k->slots && !n)
		return;
	if (!k->slots)
		k->slots = mem_array(SLOTS, sizeof(*k->slots));
	t = slot_of(k, block);
	if (!n && !slot_holds(t, block))
		return;
	t->block = block;
	t->until_ms = now_ms + HOLD_MS;
	for (t->n = 0; t->n < n && t->n < REPLICA_HINTS_MAX; t->n++)
		t->workers[t->n] = workers[t->n];
}

void replica_hints_lost(struct replica_hints *k, struct block_id block,
			uint32_t worker)
{
	struct replica_hint *t = k->slots ? slot_of(k, block) : NULL;
	unsigned i;

	if (!t || !slot_holds(t, block))
		return;
	for (i = 0; i < t->n; i++)
		if (t->workers[i] == worker)
			t->workers[i--] = t->workers[--t->n];
}

unsigned replica_hints_get(const struct replica_hints *k, struct block_id block,
			   uint64_t now_ms, uint32_t *out)
{
	const struct replica_hint *t = k->slots ? slot_of(k, block) : NULL;
	unsigned i;

	if (!t || !slot_holds(t, block) || now_ms >= t->until_ms)
		return 0;
	for (i = 0; i < t->n; i++)
		out[i] = t->workers[i];
	return t->n;
}
