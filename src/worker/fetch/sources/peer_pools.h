/*
 * Looks for a range in the pools of the job's other nodes (pools/pools.h),
 * after this node's pool has missed.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/sources/source.h"
#include "worker/pools/pools.h"

struct peer_pools_search {
	struct pool_holders holders;
	unsigned next;
	bool is_brief; /* The budget for slow lookups is used up. */
};

extern const struct source source_peer_pools;

/* The range has come from another worker's copy of the same file.  If that is
 * in a pool, ours enters this node's pool under the same key. */
void peer_pools_take_key(struct fetch *fetch, const struct read_reply *reply);
