/*
 * The load module preloads files into this worker's cache, for `acached fs
 * load` and for other jobs of the master.
 *
 *	load_order.h the calls `load_files`, `preload_files`, `load` and `copy`
 *	load.c       fetches one file
 *	refusal.c    explains why a file was not cached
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

#define LOAD_RUNS 256

/* The calls of one job that follow each other closely. */
struct load_run {
	uint64_t job;      /* 0: the copies of replication and rebalancing */
	uint64_t began_ms; /* by store_now_ms() */
	unsigned calls;    /* in flight */
	uint64_t ended_ms; /* when the last call ended */
};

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

	/* By job id.  If two jobs share an element, each may displace its own
	 * files, though only after all older ones. */
	struct load_run runs[LOAD_RUNS];
	unsigned calls; /* in flight, of all runs */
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

/* Bracket the loading of a file.  load_begin() returns the time at which the
 * job began here.  Its fetches displace the files that are unused since then.
 */
uint64_t load_begin(struct loads *loads, uint64_t job);
void load_end(struct loads *loads, uint64_t job);

/* Serves a `copy` call that asks for a replica. */
void serve_load_block(struct loads *loads, struct rpc_call *call,
		      const struct copy_request *req);
void serve_load(struct loads *loads, struct rpc_call *call,
		const struct load_request *req);
void serve_load_files(struct loads *loads, struct rpc_call *call,
		      const struct load_files_request *req);
void serve_preload_files(struct loads *loads, struct rpc_call *call,
			 const struct preload_files_request *req);
