/*
 * Coordinates a chain broadcast.  When several hosts read a large file at the
 * same time, it is forwarded from worker to worker, because the link of its
 * home worker, which hashing assigns to it, could serve only one host at a
 * time.
 *
 * The home worker redirects each reader to the worker on the reader's own host
 * (broadcast_recommend_workers()).  That worker asks the home worker for each
 * range, and is redirected to the worker that received the range last
 * (broadcast_join_chain()).  The latter forwards the bytes as they arrive
 * (fetch/sources/broadcast.h).  So each host receives a range once and sends it
 * once, and the last host finishes little later than a single reader would.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "core/policy/placement.h"

struct rpc_call;
struct replicas;

/* Zero it to initialize it. */
struct broadcasts {
	struct broadcast_unit *units; /* allocated on first use */
	struct shared_block *blocks;  /* likewise */
};

void broadcasts_close(struct replicas *replicas);

/* Lists the workers to recommend to a client that opens or reads the block, and
 * returns their number.  These are the workers with a replica, or else the
 * worker on the client's host if the client should join a broadcast.
 * `near` is that of the request. */
unsigned broadcast_recommend_workers(struct replicas *replicas,
				     struct block_id block,
				     const struct rpc_call *call, uint32_t near,
				     uint32_t *out);
/* The worker `asker` requests a range, and becomes the end of its chain.
 * Returns the worker to read it from, or 0 for this one. */
uint32_t broadcast_join_chain(struct replicas *replicas, uint64_t file,
			      uint64_t offset, uint32_t len, uint32_t asker);
