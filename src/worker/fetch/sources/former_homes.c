/*
 * Implements former_homes.h.
 *
 * A block leaves its home if that is decommissioned, or if a new worker comes
 * earlier in the block's placement order.  New workers get higher ids.  So a
 * former home that is in service has a lower id than all workers before it.
 */

#include "worker/fetch/sources/former_homes.h"

#define ORDER 16 /* the limit of placement_order() */

bool former_homes_are_needed(const struct file *f)
{
	const uint64_t block_size = f->fetcher->env->block_size;

	return f->n_holders == FILE_HOLDERS && block_size &&
	       f->length > block_size;
}

unsigned former_homes_guess(const struct file *f, struct block_id block,
			    uint32_t out[FORMER_HOMES])
{
	const struct peer_set *set = &f->fetcher->cluster->set;
	const struct worker_set *live = &set->live;
	uint32_t order[ORDER], lowest = f->fetcher->env->id;
	unsigned n = 0, n_order;

	if (!former_homes_are_needed(f) ||
	    f->former_homes_lack == block.index + 1)
		return 0;
	out[0] = peer_set_home_before(set, block);
	n += out[0] && out[0] != lowest;
	for (unsigned i = 0; i < live->n && n < FORMER_HOMES - 1; i++)
		if (!live->workers[i].weight)
			out[n++] = live->workers[i].id;
	n_order = placement_order(live, block, order, ORDER);
	for (unsigned i = 0; i < n_order && n < FORMER_HOMES; i++)
		if (order[i] < lowest)
			lowest = out[n++] = order[i];
	return n;
}
