/*
 * Serves the `names` call from pages of directories, each of which it fetches
 * from the leader once (wire/shared_names.h).
 *
 * It does not know whether a page is current: the client decides that.  Runs on
 * the worker's loop.
 */
#pragma once

#include "rpc/server.h"
#include "runtime/memory/record_cache.h"
#include "worker/common/env.h"

struct name_pages {
	struct worker_env *env;
	struct record_cache records;
	struct map fetches; /* by the key of their page */
	uint64_t items;     /* the number of the next item */
	/* So many misses go to the leader, because pages were evicted before
	 * they had saved it as much as they cost. */
	unsigned debt;
};

void name_pages_init(struct name_pages *n, struct worker_env *env,
		     const struct region_options *space);
/* The fetches in flight end when the cluster stops. */
void name_pages_close(struct name_pages *n);

void serve_names(struct name_pages *n, struct rpc_call *call,
		 const struct names_request *req);
