/*
 * Creates missing replicas of cached files, and drops surplus ones.
 *
 * A file needs another replica in three cases: fewer workers have it than a
 * policy requires; all workers that have it are being decommissioned
 * (workers_retire()); or the cluster is being rebalanced and its home worker,
 * which hashing assigns to it, lacks it.  Replicas beyond a policy's maximum
 * are dropped, and so are those that rebalancing has moved.
 *
 * After workers have joined, the others still hold the new workers' blocks, and
 * may fill up although the cluster has room.  So rebalancing starts
 * automatically, at a modest rate, once a worker is half full.  A load or a
 * drain would be faster than that, so it raises the rate, and waits instead of
 * evicting files.
 *
 * This module finds the files that an event can affect, and replica_queue.h
 * checks and copies them:
 *
 *	a worker is lost, returns or is decommissioned   its files
 *	a worker has restarted                           its files
 *	a block report                                   the files in it
 *	a replication policy changes, or a rename        that subtree
 *	a new leader                                     see below
 *	rebalancing                                      all cached files
 *
 * A new leader checks the subtrees with such a policy, and the files of
 * decommissioned workers.
 *
 * Without a replication policy or a decommissioned worker, only rebalancing
 * visits any file.  This state is not journalled.  Runs on the master's loop.
 */
#pragma once

#include "core/namespace/tree/subtree.h"
#include "master/workers/replica_queue.h"

enum replicator_phase {
	REPLICATOR_NEW,
	REPLICATOR_AWAITS_REPORTS,
	REPLICATOR_RUNS,
	REPLICATOR_STOPPED,
};

struct replicator {
	struct replica_queue queue;
	uint64_t visited; /* inodes and files, since the term began */
	/* Set by the owner under `acached run`, whose workers all start
	 * together.  Then only a load or a drain starts rebalancing. */
	bool is_for_job;

	/* private */
	struct workers *workers;
	enum replicator_phase phase;
	uint64_t await_until_ms;
	/* Until then, a reported removal may precede the last policy change. */
	uint64_t new_policy_until_ms;
	struct timer slice, poll;
	bool has_policies; /* a replication policy exists, or has existed */
	bool workers_changed;
	unsigned n_retired;   /* live workers that are decommissioned */
	struct map by_worker; /* of struct worker_walk */
	struct list walks;    /* those in progress */
	struct subtree_queue subtrees;
	/* The search for policies that require at least `min` replicas. */
	struct {
		bool runs;
		unsigned min;
		uint64_t at;
	} search;
	/* The walk over all cached files, for rebalancing. */
	bool walks_all;
	uint64_t all_at;
	/* No worker has come or gone since that walk began, or was stopped. */
	bool is_surveyed;
	/* The highest id of a worker: now, when that walk began, and when the
	 * walk of the last finished rebalancing began. */
	uint32_t last_id, surveyed_id, balanced_id;
	unsigned n_joined; /* new workers above `balanced_id` */
	double misplaced;  /* the sum for those above `surveyed_id` */
	/* Until then a load or a drain waits for automatic rebalancing, and
	 * each worker may receive `wanted_rate` bytes per second. */
	uint64_t wanted_until_ms, wanted_rate;
	bool drain_waits; /* for rebalancing */
};

struct replicator_state {
	bool settled; /* all work is done, except automatic rebalancing */
	/* Rebalancing is still looking for files to move. */
	bool surveys;
	/* The following numbers are complete, except for automatic moves. */
	bool counted;
	/* Files with fewer replicas than a policy requires. */
	uint64_t rule_files;
	uint64_t retire_files,
		retire_bytes;            /* only on decommissioned workers */
	uint64_t move_files, move_bytes; /* not on their home worker */
	uint64_t failed;  /* how many of these files could not be copied */
	bool drain_waits; /* for rebalancing to make room */
};

void replicator_init(struct replicator *r, struct workers *workers,
		     struct load_dispatcher *dispatcher);
/* Starts no more calls, and cancels the copies in flight. */
void replicator_stop(struct replicator *r);
bool replicator_idle(const struct replicator *r);
void replicator_close(struct replicator *r);

/* Call when the workers have registered with a new leader, and after each later
 * change of the workers. */
void replicator_workers_changed(struct replicator *r);
/* Call when a replication policy has been set or removed.  `id` is the entry at
 * its path, or 0. */
void replicator_policy_changed(struct replicator *r, uint64_t id);
/* Call when a rename has given an entry other policies. */
void replicator_moved(struct replicator *r, uint64_t id);
/* Call with each block report, after it has been applied. */
void replicator_reported(struct replicator *r,
			 const struct heartbeat_request *req);
/* Retries the failed copies now, and restores evicted replicas. */
void replicator_retry(struct replicator *r);
/* Moves blocks to their home workers at `rate` bytes per second, until none is
 * left to move.  A rate of 0 stops rebalancing. */
void replicator_rebalance(struct replicator *r, uint64_t rate);
/* Whether the caller should wait before it spreads `bytes` over the workers,
 * because rebalancing is making room for them.  Starts that if necessary, with
 * at most `bandwidth` bytes per second for each worker, unless that is 0. */
bool replicator_makes_room(struct replicator *r, uint64_t bytes,
			   uint64_t bandwidth);

struct replicator_state replicator_state(const struct replicator *r);
/* Whether repairs are put off because a worker is expected back. */
bool replicator_awaits_worker(const struct replicator *r);
