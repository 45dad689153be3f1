/* Implements expect.h: one `fetch_ahead` call for each block. */

#include "client/read/expect.h"

#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "client/internal.h"

static void on_expected(struct cluster_call *call, int, const void *)
{
	struct client *c = call->how.context;

	free(call);
	client_put(c);
}

/* Returns where the range leaves its first block. */
static uint64_t expect_in_block(struct client *c, uint64_t id, uint64_t from,
				uint64_t to)
{
	const struct peer_set *set = &c->cluster.set;
	const uint64_t index = from / set->block_size;
	const struct block_id block = { .file = id, .index = (uint32_t)index };
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = peer_set_home(set, block),
		.context = c,
		.once = true,
	};
	const struct fetch_ahead_request req = {
		.id = id,
		.epoch = set->live.epoch,
		.expected_at = from,
		.expected_len = least(to, (index + 1) * set->block_size) - from,
	};

	c->refs++;
	cluster_send(&c->cluster, mem_alloc(sizeof(struct cluster_call)), &how,
		     RPC_WORKER_METHOD(fetch_ahead), &req, on_expected);
	return from + req.expected_len;
}

void client_expect_reads(struct client *c, uint64_t id, uint64_t from,
			 uint64_t to)
{
	if (!c->cluster.set.live.n)
		return;
	while (from < to)
		from = expect_in_block(c, id, from, to);
}
