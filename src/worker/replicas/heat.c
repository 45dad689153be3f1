/* Implements heat.h: a hash table of use counts that evicts cold blocks. */

#include "worker/replicas/heat.h"

#include <stdlib.h>

#include "base/mem.h"
#include "rpc/server.h"

/* A block hashes to two slots, and replaces the colder entry. */
static struct warm_block *place_of(const struct heat_table *t,
				   struct block_id block, unsigned which)
{
	const uint64_t hash =
		(block.file * 31 + block.index) * UINT64_C(0x9e3779b97f4a7c15);

	return &t->at[(hash >> (which ? 20 : 44)) % HEAT_BLOCKS];
}

static bool is_of(const struct warm_block *w, struct block_id block)
{
	return w->block.file == block.file && w->block.index == block.index;
}

static struct warm_block *find(const struct heat_table *t,
			       struct block_id block)
{
	unsigned i;

	for (i = 0; t->at && i < 2; i++)
		if (is_of(place_of(t, block, i), block))
			return place_of(t, block, i);
	return NULL;
}

static struct warm_block *get(struct heat_table *t, struct block_id block,
			      uint64_t now_ms)
{
	struct warm_block *w, *other;

	if (!t->at)
		t->at = mem_array(HEAT_BLOCKS, sizeof(*t->at));
	w = find(t, block);
	if (w)
		return w;
	w = place_of(t, block, 0);
	other = place_of(t, block, 1);
	if (replicas_heat_now(&other->heat, now_ms) <
	    replicas_heat_now(&w->heat, now_ms))
		w = other;
	*w = (struct warm_block){ .block = block };
	return w;
}

void heat_opened(struct heat_table *t, uint64_t file, uint64_t now_ms)
{
	const struct block_id first = { .file = file };

	replicas_heat_add(&get(t, first, now_ms)->heat, now_ms, 1);
}

void heat_read(struct heat_table *t, struct block_id block,
	       const struct rpc_call *call, uint64_t now_ms)
{
	replicas_heat_read(&get(t, block, now_ms)->heat, now_ms,
			   rpc_call_caller(call));
}

unsigned heat_uses(const struct heat_table *t, struct block_id block,
		   uint64_t now_ms)
{
	const struct warm_block *w = find(t, block);

	return w ? replicas_heat_now(&w->heat, now_ms) : 0;
}

void heat_close(struct heat_table *t)
{
	free(t->at);
	t->at = NULL;
}
