/*
 * What will be read soon: calls of fetch_ahead.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "rpc/server.h"
#include "wire/messages.h"

struct fetcher;

struct prefetch {
	struct list waiting; /* calls whose turn has not come */
	struct list begun;   /* the others, until they are answered */
	uint64_t bytes;      /* that those have asked for */
	uint64_t max_bytes;  /* when there are more, calls wait */
	unsigned fetching;   /* of those begun: not all has come yet */
	bool starting;       /* by who has called us */
};

void prefetch_open(struct fetcher *fetcher);
/* Answers all calls; those that come from now on are answered at once. */
void prefetch_stop(struct fetcher *fetcher);

void serve_fetch_ahead(struct fetcher *fetcher, struct rpc_call *call,
		       const struct fetch_ahead_request *req);
