/*
 * Looks for a range among the files that other jobs have cached on this node
 * (store/pool/pool.h), just before a fetch would read the storage.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "store/pool/claims.h"

struct fetch;
struct fetcher;

struct pool_sources {
	bool is_open; /* The store has a pool. */
	struct claims claims;
	unsigned abandoned; /* reads that the disk has yet to end */
	uint64_t read_ms;   /* when a read last ended */
	bool is_full; /* The store has refused the last range for lack of space.
		       */
	/* When the last wait that brought nothing ended, and when all such
	 * waits are forgotten. */
	uint64_t wasted_ms, forgotten_ms;
};

void pool_sources_open(struct fetcher *fetcher);
void pool_sources_close(struct fetcher *fetcher);

/* Ends with fetch_arrived() or source_use_storage(), perhaps at once.  Sets
 * `fetch->key` if the range may be shared. */
void pool_source_start(struct fetch *fetch);
/* Returns the key under which to cache the arrived range, or zeros. */
struct pool_key pool_source_key(const struct fetch *fetch);
/* The range is cached, or will not be: other jobs stop waiting for it. */
void pool_source_end(struct fetch *fetch);
