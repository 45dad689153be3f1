/*
 * Looks for a range among the files that other jobs have cached on this node
 * (store/pool/pool.h), just before a fetch would read the storage.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "store/pool/claims.h"
#include "worker/fetch/sources/source.h"

struct fetcher;

struct pool_sources {
	bool is_open; /* The store has a pool. */
	struct claims claims;
	unsigned abandoned; /* reads that the disk has yet to end */
	uint64_t read_ms;   /* when a read last ended */
	/* The store has refused the last range for lack of space. */
	bool is_full;
	/* When the last wait that brought nothing ended, and when all such
	 * waits are forgotten. */
	uint64_t wasted_ms, forgotten_ms;
};

struct pool_search {
	/* Outlasts a miss, to hold the claim until pool_source_end(). */
	struct pool_source *source;
	bool key_needs_read; /* see ufs_identity_needs_read() */
};

/* Sets `fetch->key` if the range may be shared. */
extern const struct source source_pool;

void pool_sources_open(struct fetcher *fetcher);
void pool_sources_close(struct fetcher *fetcher);

/* Returns whether the pool was read, and lacks the gap. */
bool pool_source_has_missed(struct fetch *fetch);
/* Returns the key under which to cache the arrived range, or zeros. */
struct pool_key pool_source_key(const struct fetch *fetch);
/* The range is cached, or will not be: other jobs stop waiting for it. */
void pool_source_end(struct fetch *fetch);
