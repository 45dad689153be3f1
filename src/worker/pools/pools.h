/*
 * The pools module lets the workers of a job use each other's pools
 * (store/pool/pool.h).
 *
 * The *members* are the live workers that have a pool.  They divide the keys
 * into equal ranges, and the *owner* of a range keeps a directory of the
 * members that hold its blocks.  So a miss asks one owner and then a holder
 * (fetch/sources/peer_pools.h), and a directory is as large as an average pool,
 * whatever the job's size.
 *
 * The directory affects only speed: a holder is asked by the whole key, and
 * verifies each page that it sends.
 *
 *	pools.c       the members and their health
 *	directory.c   the owner's side, with holder_table.h
 *	serve_pool.c  the holder's side
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "rpc/server.h"
#include "runtime/threads/workpool.h"
#include "store/pool/pool_list.h"
#include "worker/common/budget.h"
#include "worker/common/env.h"
#include "worker/pools/holder_table.h"

/* It stays allocated after its worker has left. */
struct pool_member {
	struct pools *pools;
	uint32_t id;
	uint16_t number; /* its place in pools.known */
	bool is_used;    /* WORKER_POOL_USED */
	unsigned timeouts;
	uint64_t avoided_until_ms;

	/* The listing of its pool for our directory. */
	struct pool_listing *listing; /* the call in flight, or NULL */
	uint64_t spent_ms;            /* on the finished calls */
	unsigned failures;            /* in a row */
	uint64_t retry_ms;            /* no call starts before this time */
	bool is_listed[POOL_SUBDIRS];
};

struct pool_directory {
	uint32_t first, last; /* the prefixes that this worker owns */
	struct holder_table table;
	struct directory_part {
		enum { PART_UNUSED, PART_LISTING, PART_READY } state;
		struct list lookups; /* that wait, in PART_LISTING */
		uint64_t until_ms;   /* when they stop waiting */
	} parts[POOL_SUBDIRS];
	unsigned turn; /* the place in pools.members that was last called */
	uint64_t begun_ms;
	uint64_t slowest_ms; /* the largest `spent_ms` */
	uint64_t blocks;     /* that were listed */
	struct timer timer;  /* runs while lookups wait */
};

/* One kind of work on this worker's disk. */
struct pool_work {
	unsigned running;
	uint64_t progress_ms;
};

/* An owner's answer. */
struct pool_holders {
	uint32_t tag, n, workers[POOL_HOLDERS];
	uint64_t until_ms;
};

struct pools {
	struct worker_env *env;
	struct budget *budget;

	struct pool_member **known, **members; /* `members` is sorted by id */
	unsigned n_known, n_members;
	unsigned n_used_peers; /* members with `is_used`, except this worker */
	struct map by_id;

	struct pool_directory directory;
	struct pool_holders recent[64]; /* by tag */
	/* When this worker's last slow lookup ended, and when all of them are
	 * forgotten. */
	uint64_t waited_ms, forgotten_ms;

	struct workpool *threads; /* NULL until they are needed */
	struct pool_work lists, reads;
	struct task check; /* for a second user of the pool */
	bool is_checking;
};

/* ---- pools.c ---- */

/* `pools` must be zeroed.  `memory` limits the directory, in bytes. */
void pools_init(struct pools *pools, struct worker_env *env,
		struct budget *budget, uint64_t memory);
void pools_close(struct pools *pools);
void pools_workers_changed(struct pools *pools);
/* Brings env->pool and the directory up to date, in the background. */
void pools_heartbeat(struct pools *pools);

/* Returns the worker that owns a prefix.  There must be a member. */
uint32_t pools_owner(const struct pools *pools, uint32_t prefix);
/* Returns NULL unless the worker is a member that is worth a call now. */
struct peer *pools_peer(const struct pools *pools, uint32_t worker);
void pools_note_failure(struct pools *pools, uint32_t worker,
			const struct rpc_pending *call, int code);
/* Fails the call and returns false, unless this worker may serve it. */
bool pools_admit(const struct pools *pools, struct rpc_call *call);
/* Returns NULL if no threads can be started. */
struct workpool *pools_threads(struct pools *pools);

/* ---- directory.c ---- */

/* The members have changed, and this worker now owns these prefixes. */
void directory_assign(struct pools *pools, uint32_t first, uint32_t last);
void directory_heartbeat(struct pools *pools);
void serve_pool_find(struct pools *pools, struct rpc_call *call,
		     const struct pool_find_request *req);

/* ---- serve_pool.c ---- */

void serve_pool_list(struct pools *pools, struct rpc_call *call,
		     const struct pool_list_request *req);
void serve_pool_read(struct pools *pools, struct rpc_call *call,
		     const struct pool_read_request *req);
