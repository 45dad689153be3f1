/*
 * The read-ahead module starts fetches (worker/fetch) before readers need them.
 *
 * Each group of files calls only the groups below it, and the fetch module,
 * which reports back through `readahead_hooks`.
 *
 *	readahead.h   follows the classifier's advice; start reading here
 *	prefetch.h    read-ahead that a client requests
 *	reclaim.h     freeing memory for a fetch
 *
 *	streams.h     the ranges ahead of one run of reads
 *	sweep.h       all of a file that is read in no useful order
 *
 *	patterns.h    the access patterns of recently read files
 *	parts.h       dividing files, and limiting the parts in flight
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/fetcher.h"
#include "worker/readahead/prefetch.h"
#include "worker/readahead/streams.h"
#include "worker/readahead/sweep.h"

struct readahead {
	struct patterns patterns;
	struct streams streams;
	struct prefetch_queue prefetch;
};

/* For fetcher_options.hooks. */
extern const struct fetch_hooks readahead_hooks;

/* `r` must be zeroed.  Call this before the first fetch starts. */
void readahead_init(struct readahead *r, struct fetcher *fetcher);
/* Ends prefetching and read-ahead at shutdown.  Fetches continue until
 * fetches_stop(). */
void readahead_stop(struct fetcher *fetcher);
