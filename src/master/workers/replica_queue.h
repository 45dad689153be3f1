/*
 * Checks the files that the replicator names, and creates or drops the replicas
 * that they need (replica_needs.h).
 *
 * Files wait in sets of slots, at a few bytes each.  They are handed to the
 * load dispatcher only as fast as it has room, so the receiving workers' limits
 * apply.  Files with the fewest replicas go first.  A decommissioned worker
 * serves at most DRAIN_WINDOW requests at once, and rebalancing keeps its rate.
 * The former homes of a moved file then drop it.  Files that fail are retried
 * with a backoff.
 *
 * Runs on the master's loop, one slice per iteration.
 */
#pragma once

#include "base/rate_limiter.h"
#include "master/workers/drop.h"
#include "master/workers/load_dispatcher.h"
#include "master/workers/replica_needs.h"
#include "master/workers/slot_set.h"

#define DRAIN_WINDOW    256
#define REPLICA_URGENCY 3 /* lanes for files with 0, 1 or more replicas */

/* The files that have one kind of need. */
struct need_backlog {
	struct slot_set files, failed; /* `failed` is a subset */
	uint64_t bytes;

	/* private */
	struct replica_queue *queue;
	struct load_stream stream;
	bool retrying;
	uint64_t retry_at; /* cursor in `failed` */
};

/* Files that wait to be started under a common limit. */
struct replica_lane {
	struct slot_set waiting;
	/* Only for the lane of a decommissioned worker. */
	struct list link;
	uint32_t source;
	unsigned requests; /* in flight */
};

struct replica_queue {
	struct need_context context; /* the owner keeps `in_service` current */
	struct need_backlog backlogs[NEED_NOTHING];
	uint64_t checked;           /* files, since the term began */
	struct slot_set unsurveyed; /* see replica_queue_survey() */
	/* Set by the owner.  After false, replica_queue_resume() follows. */
	bool (*may_drain)(struct replica_queue *q);
	bool (*may_move)(struct replica_queue *q);

	/* private */
	struct loop *loop;
	struct slot_set unchecked, postponed;
	struct slot_set due; /* postponed files whose time has come */
	bool hurries;        /* `postponed` is due as soon as `due` is empty */
	/* Evacuated files of several blocks, whose copies no report confirms.
	 */
	struct slot_set spread;
	/* Files in flight, and those of them to be checked again afterwards. */
	struct slot_set active, changed;
	struct replica_lane missing[REPLICA_URGENCY], moves, surplus;
	struct list drains;
	struct map drain_by_source;
	struct rate_limiter rebalancing;
	struct drop_below drop;
	struct slot_set dropping; /* the files of `drop` */
	bool drop_runs;
	/* The copies that have been moved, and those of them that `release` is
	 * dropping at their former homes. */
	struct list moved, releasing;
	struct drop_below release;
	bool release_runs;
	unsigned retries; /* rounds since no file had failed */
	struct timer slice, rate, retry, postpone;
	bool stopped;
};

void replica_queue_init(struct replica_queue *q, struct workers *workers,
			struct load_dispatcher *dispatcher);
void replica_queue_stop(struct replica_queue *q);
/* Whether no call is in flight. */
bool replica_queue_idle(const struct replica_queue *q);
void replica_queue_close(struct replica_queue *q);

/* Has the file in this slot checked soon. */
void replica_queue_check(struct replica_queue *q, uint32_t slot);
/* Has it checked within a minute.  This is for evictions, so that a full cache
 * does not evict and copy the same files without a pause. */
void replica_queue_postpone(struct replica_queue *q, uint32_t slot);
/* Checks the postponed files now.  They include the latest copies. */
void replica_queue_check_postponed(struct replica_queue *q);
/* Checks a file for rebalancing, after all others. */
void replica_queue_survey(struct replica_queue *q, uint32_t slot);
/* Retries the failed files now, because their cause may be gone. */
void replica_queue_retry(struct replica_queue *q);
/* Asks may_drain() and may_move() again. */
void replica_queue_resume(struct replica_queue *q);
/* Moves misplaced files at `rate` bytes per second; 0 stops that.  Automatic
 * rebalancing also has a `worker_rate`, which limits each receiving worker.  It
 * is 0 for an operator's. */
void replica_queue_rebalance(struct replica_queue *q, uint64_t rate,
			     uint64_t worker_rate);

/* Whether all files that are to be checked soon have been checked. */
bool replica_queue_has_checked(const struct replica_queue *q);
