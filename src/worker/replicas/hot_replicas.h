/*
 * The replicas module places extra replicas of heavily read blocks on workers
 * other than the home worker, which hashing assigns to the block.
 *
 * The home worker plans the replicas.  It tracks how much each block is used,
 * here and at its replicas, polls the other workers for their load, and asks
 * the least busy ones to make a replica.  Its replies to readers then list the
 * workers that have replicas.  A replica stays until the home worker marks it
 * reclaimable and its space is needed.
 *
 *	hot_replicas.c  the home worker's periodic decision, with plans.h
 *	replicate.c     making and keeping a replica for another worker
 *	heat.h          use counts of blocks
 *	pins.h          pins a block only on its home worker
 *	broadcast.h     chain broadcast of large files
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "rpc/server.h"
#include "runtime/timers.h"
#include "worker/fetch/fetcher.h"
#include "worker/load/loads.h"
#include "worker/replicas/broadcast.h"
#include "worker/replicas/heat.h"
#include "worker/replicas/pins.h"

#define PLAN_REPLICAS_MAX 64 /* extra replicas of one block */

struct hot_replicas {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct fetcher *fetcher;
	struct loads *loads;

	struct heat_table heat;
	/* Client reads in progress.  Reads by workers do not count: they create
	 * replicas, and would cause even more. */
	unsigned reads;

	/* For blocks whose home is here: */
	struct list plans;     /* plans of hot or replicated blocks */
	struct map by_block;   /* the same plans, by block */
	unsigned rotation;     /* rotates the list given to readers */
	struct map neighbours; /* the other workers, by id */
	unsigned next_asked;
	struct timer tick;
	bool ticking;
	/* Totals since the start: replicas made, their bytes, and replicas
	 * marked reclaimable. */
	uint64_t made, made_bytes, released;

	/* Replicas held for other workers: enum held_replica, by file. */
	struct map kept;

	struct pins pins;
	struct broadcasts broadcast;
};

enum held_replica { REPLICA_IN_USE = 1, REPLICA_RECLAIMABLE, REPLICA_LOADED };

/* `replicas` must be zeroed. */
void hot_replicas_init(struct hot_replicas *replicas, struct worker_env *env,
		       struct fetcher *fetcher, struct loads *loads);
void hot_replicas_stop(struct hot_replicas *replicas);
/* Forgets all plans and counts, because the worker has joined another
 * cluster. */
void hot_replicas_forget(struct hot_replicas *replicas);
void hot_replicas_close(struct hot_replicas *replicas);

/* Count uses by clients. */
void hot_replicas_note_open(struct hot_replicas *replicas, uint64_t file);
void hot_replicas_note_read(struct hot_replicas *replicas,
			    struct block_id block, const struct rpc_call *call);
/* Ends a read that hot_replicas_note_read() has counted. */
void hot_replicas_note_read_end(struct hot_replicas *replicas);
/* For a block whose home is here, lists the live workers that have a complete
 * replica.  Returns their number. */
unsigned hot_replicas_list_replicas(struct hot_replicas *replicas,
				    struct block_id block,
				    uint32_t out[PLAN_REPLICAS_MAX]);

/* Describes why the file's first block has its replicas, or why it is a replica
 * here.  Writes "" if neither applies. */
enum { HOT_REPLICAS_TEXT = 200 };
void hot_replicas_explain(const struct hot_replicas *replicas, uint64_t file,
			  char out[HOT_REPLICAS_TEXT]);
/* Describes the next replicated block after *at, which is NULL at first.
 * Returns false at the end. */
struct replica_plan;
bool hot_replicas_describe_next(const struct hot_replicas *replicas,
				const struct replica_plan **at,
				char out[HOT_REPLICAS_TEXT]);

/* Applies a changed policy to the file's limit on replicas. */
void hot_replicas_apply_policy(struct hot_replicas *replicas, uint64_t file,
			       const struct rules *rules);

/* ---- replicate.c ---- */

/* Returns whether the whole block is in the local store. */
bool hot_replicas_has_block(const struct hot_replicas *replicas,
			    struct block_id block);
/* Returns whether this worker is the home worker of any block of the file that
 * it has cached. */
bool hot_replicas_has_home_block(const struct hot_replicas *replicas,
				 uint64_t file);
/* A range of the block was cached.  A file that this worker caches only as a
 * stand-in is reclaimable, until one of its blocks has its home here. */
void hot_replicas_note_filled(struct hot_replicas *replicas,
			      struct block_id block, bool is_stand_in_copy);
/* A load of the file has ended.  What it has loaded for a restarting home is
 * evicted like any other file, but is pinned only if that home does not return.
 */
void hot_replicas_note_loaded(struct hot_replicas *replicas, uint64_t file);
/* The file has left the store. */
void hot_replicas_note_removed(struct hot_replicas *replicas, uint64_t file);
/* The set of workers has changed: replicas whose home is now here become
 * ordinary cached files. */
void hot_replicas_workers_changed(struct hot_replicas *replicas);
void serve_copy(struct hot_replicas *replicas, struct rpc_call *call,
		const struct copy_request *req);
void serve_busy(struct hot_replicas *replicas, struct rpc_call *call,
		const struct busy_request *req);
