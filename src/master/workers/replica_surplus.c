/* Implements replica_surplus.h. */

#include "master/workers/replica_surplus.h"

#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"

#define ORDERED_MAX 16 /* the limit of placement_spread() */

/* A worker that has the block with this index. */
struct held_block {
	uint32_t block, worker;
};

/* The replicas of one file. */
struct block_census {
	uint32_t complete[FILE_HOLDERS_MAX]; /* workers with all blocks */
	unsigned n_complete;
	struct held_block *parts; /* of the other workers, ordered by block */
	size_t n_parts;
};

static int compare_held_blocks(const void *a, const void *b)
{
	const struct held_block *x = a, *y = b;

	if (x->block != y->block)
		return x->block < y->block ? -1 : 1;
	return (x->worker > y->worker) - (x->worker < y->worker);
}

static void census_add_parts(struct block_census *c, uint32_t worker,
			     schema_u32_array blocks)
{
	if (!blocks.n)
		return;
	c->parts =
		mem_resize(c->parts, c->n_parts + blocks.n, sizeof(*c->parts));
	for (size_t i = 0; i < blocks.n; i++)
		c->parts[c->n_parts++] =
			(struct held_block){ blocks.at[i], worker };
}

/* The caller frees `c->parts`. */
static void census_take(struct block_census *c, const struct workers *w,
			uint64_t file)
{
	const struct reports *reports = w->o.reports;
	struct file_holder at[FILE_HOLDERS_MAX];
	const unsigned n =
		holders_describe(&reports->holders, file, at, FILE_HOLDERS_MAX);

	c->n_complete = 0;
	c->parts = NULL;
	c->n_parts = 0;
	for (const struct file_holder *h = at; h < at + n; h++) {
		const struct known_worker *k = workers_get(w, h->worker);

		if (!k || !k->live || k->retired || !h->confirmed)
			continue;
		if (h->complete)
			c->complete[c->n_complete++] = h->worker;
		else
			census_add_parts(c, h->worker,
					 held_blocks_of(&reports->blocks, file,
							h->worker));
	}
	if (c->n_parts)
		qsort(c->parts, c->n_parts, sizeof(*c->parts),
		      compare_held_blocks);
}

/* Lists the holders of a block, and returns their number.  Call it for each
 * block in order, with *at 0 at first.  `out` may be NULL. */
static unsigned census_next(const struct block_census *c, uint64_t block,
			    size_t *at, uint32_t out[FILE_HOLDERS_MAX])
{
	unsigned n = c->n_complete;
	uint32_t last = 0; /* A report may repeat a block. */

	for (unsigned i = 0; out && i < n; i++)
		out[i] = c->complete[i];
	for (; *at < c->n_parts && c->parts[*at].block == block; ++*at) {
		if (c->parts[*at].worker == last)
			continue;
		last = c->parts[*at].worker;
		assert(n < FILE_HOLDERS_MAX);
		if (out)
			out[n] = last;
		n++;
	}
	return n;
}

struct replica_range replica_range_of(const struct workers *w, uint64_t file,
				      uint64_t blocks)
{
	struct replica_range range = { .fewest = UINT_MAX };
	struct block_census c;
	size_t at = 0;

	census_take(&c, w, file);
	for (uint64_t block = 0; block < blocks; block++) {
		const unsigned n = census_next(&c, block, &at, NULL);

		range.fewest = MIN(range.fewest, n);
		range.most = MAX(range.most, n);
	}
	free(c.parts);
	return range;
}

/* Moves the holders to the front that come first in placement order. */
static void order_holders(const struct workers *w, struct block_id block,
			  uint32_t *ids, unsigned n, unsigned max)
{
	struct placement_worker holders[FILE_HOLDERS_MAX];
	uint32_t first[ORDERED_MAX];
	unsigned n_first, at;

	for (unsigned i = 0; i < n; i++) {
		const struct known_worker *k = workers_get(w, ids[i]);

		holders[i] = (struct placement_worker){ k->id, k->domain.zone,
							workers_weight(k) };
	}
	n_first = placement_spread(
		&(struct worker_set){ .workers = holders, .n = n }, block,
		first, MIN(max, ORDERED_MAX));
	for (unsigned i = 0; i < n_first; i++) {
		for (at = i; ids[at] != first[i];)
			at++;
		ids[at] = ids[i];
		ids[i] = first[i];
	}
}

void replica_surplus_choose(const struct workers *w, uint64_t blocks,
			    unsigned max, struct drop_choice *out)
{
	struct block_id block = { .file = out->file };
	uint32_t ids[FILE_HOLDERS_MAX];
	struct block_census c;
	size_t at = 0;

	assert(max > 0);
	census_take(&c, w, out->file);
	for (; block.index < blocks; block.index++) {
		const unsigned n = census_next(&c, block.index, &at, ids);

		out->cost += n;
		if (n > max)
			order_holders(w, block, ids, n, max);
		for (unsigned i = max; i < n; i++)
			if (blocks == 1)
				out->workers[out->n++] = ids[i];
			else
				drop_choice_add_block(out, ids[i], block.index);
	}
	free(c.parts);
}
