/*
 * The load module preloads files into this worker's cache, for `acached fs
 * load` and for other jobs of the master.
 *
 *	load_order.h the calls `load_files`, `preload_files`, `load` and `copy`
 *	load.c       fetches one file
 *	job_limit.h  the bandwidth limit of a job
 *	throttle.h   gives client reads priority over jobs that have no limit
 *	first_reads.h  reports the reads that start and pay for preloads
 *	preload_room.h the space that preloads may take
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/fetcher.h"
#include "worker/load/first_reads.h"
#include "worker/load/job_limit.h"
#include "worker/load/preload_room.h"
#include "worker/load/throttle.h"

struct loads {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct fetcher *fetcher;
	uint64_t max_fetching; /* bytes of all fetches in flight, at most */
	/* A load has ended, with any result.  `is_hot`: it was a `copy` call,
	 * and the block is complete. */
	void (*loaded)(void *owner, uint64_t file, bool is_hot);
	void *owner;

	/* Calls that follow each other closely count as one load. */
	uint64_t number;   /* of the latest load */
	unsigned calls;    /* in flight */
	uint64_t ended_ms; /* when the last call ended */
	struct job_limit *limits;
	struct throttle throttle;
	struct first_reads first_reads;
	struct preload_room room;
};

/* `loads` must be zeroed. */
void loads_init(struct loads *loads, struct worker_env *env,
		struct fetcher *fetcher, uint64_t max_fetching,
		void (*loaded)(void *owner, uint64_t file, bool is_hot),
		void *owner);

/* Bracket a call that preloads data.  Its fetches carry `number`, which lets
 * the store prefer their bytes to those that were not used since the load
 * began. */
void load_begin(struct loads *loads);
void load_end(struct loads *loads);

/* Serves a `copy` call that asks for a replica. */
void serve_load_block(struct loads *loads, struct rpc_call *call,
		      const struct copy_request *req);
void serve_load(struct loads *loads, struct rpc_call *call,
		const struct load_request *req);
void serve_load_files(struct loads *loads, struct rpc_call *call,
		      const struct load_files_request *req);
void serve_preload_files(struct loads *loads, struct rpc_call *call,
			 const struct preload_files_request *req);
