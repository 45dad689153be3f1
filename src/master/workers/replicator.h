/*
 * Creates missing replicas of cached files, and drops surplus ones.
 *
 * A file needs another replica in three cases: fewer workers have it than a
 * policy requires; all workers that have it are being decommissioned
 * (workers_retire()); or the cluster is being rebalanced and its home worker,
 * which hashing assigns to it, lacks it.  Replicas beyond a policy's maximum
 * are dropped.
 *
 * After a change, all cached files are scanned, one slice per loop iteration.
 * The workers that should have a replica are then asked to load it, starting
 * with the files that have the fewest.  They fetch the data from other workers,
 * or from the storage if no worker has it.
 *
 * This state is not journalled: a new leader starts over.  Runs on the master's
 * loop.
 */
#pragma once

#include "base/rate_limiter.h"
#include "master/workers/workers.h"

struct replicator_options {
	struct loop *loop;
	struct workers *workers;
	struct namespace *(*tree)(void *owner);
	void *owner;
};

struct replicator {
	struct replicator_options o;
	/* Set by the first replicator_schedule_scan() of the term, which comes
	 * when the workers have registered again.
	 */
	bool begun;
	bool stopped;

	/* The scan of all cached files. */
	struct timer timer;
	bool scanning;
	bool changed; /* cached files have changed since the scan began */
	/* Workers or policies have changed, so the order of `files` is
	 * outdated. */
	bool outdated;
	uint64_t at;                /* cursor in the holders */
	struct replica_task *files; /* the scan's results, most urgent last */
	size_t n, capacity;

	unsigned in_flight; /* files in flight */
	/* Limits the bytes that rebalancing moves.  A rate of 0 turns it
	 * off. */
	struct rate_limiter rebalancing;

	/* The results of the last scan, minus the work completed since. */
	struct replicator_state {
		/* All work is done, and nothing has changed since. */
		bool settled;
		/* Files with fewer replicas than a policy requires. */
		uint64_t rule_files;
		uint64_t retire_files,
			retire_bytes; /* only on decommissioned workers */
		uint64_t move_files, move_bytes; /* not on their home worker */
		/* How many of these files could not be copied. */
		uint64_t failed;
	} state;
};

void replicator_init(struct replicator *r, const struct replicator_options *o);
/* Starts no more calls.  Those in flight end when the workers are stopped. */
void replicator_stop(struct replicator *r);
bool replicator_idle(const struct replicator *r);
void replicator_close(struct replicator *r);

/* Schedules a scan after a change of workers or policies.  The delay avoids
 * copying the data of a worker that is only restarting. */
void replicator_schedule_scan(struct replicator *r, uint64_t delay_ms);
/* Call when workers report that they have cached these files completely. */
void replicator_reported(struct replicator *r, const schema_u64_array *files);
/* Moves blocks to their home workers at `rate` bytes per second, until none is
 * left to move.  A rate of 0 stops rebalancing. */
void replicator_rebalance(struct replicator *r, uint64_t rate);
