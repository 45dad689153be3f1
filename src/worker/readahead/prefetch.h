/*
 * Prefetches the beginning of files that a client will read soon (the
 * `fetch_ahead` call).
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

#include "base/list.h"
#include "rpc/server.h"
#include "wire/messages.h"

struct fetcher;

/* Calls that start in FIFO order. */
struct prefetch_lane {
	struct list link; /* in prefetch_queue.lanes */
	uint32_t mount;   /* whose guesses it has, or 0 for all other calls */
	struct list waiting;
	unsigned calls;    /* waiting or started */
	unsigned fetching; /* started calls with fetches in flight */
};

struct prefetch_queue {
	struct list lanes;
	struct list checking; /* guesses that have no lane yet */
	struct list begun;    /* started calls, until their reply */
	unsigned fetching;    /* started calls with fetches in flight */
	bool starting;        /* A caller up the stack is starting calls. */
};

void prefetch_open(struct fetcher *fetcher);
/* Replies to all calls.  Later calls get an immediate reply. */
void prefetch_stop(struct fetcher *fetcher);

void serve_fetch_ahead(struct fetcher *fetcher, struct rpc_call *call,
		       const struct fetch_ahead_request *req);
