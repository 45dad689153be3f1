/*
 * Looks for a range in the pools of the job's other nodes (pools/pools.h),
 * after this node's pool has missed.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/pools/pools.h"

struct fetch;

struct peer_pools_search {
	struct pool_holders holders;
	unsigned next;
	bool is_brief; /* The budget for slow lookups is used up. */
};

/* Fills the gap of a fetch that has a key.  Ends with fetch_arrived() or
 * source_use_storage(), perhaps at once. */
void peer_pools_start(struct fetch *fetch);
/* The range has come from another worker's copy of the same file.  If that is
 * in a pool, ours enters this node's pool under the same key. */
void peer_pools_take_key(struct fetch *fetch, const struct read_reply *reply);
