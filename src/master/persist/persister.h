/*
 * The persister schedules write-back on the leader: it brings the storages up
 * to date with the namespace.
 *
 * It *claims* changed entries, which turns them into persist operations such as
 * uploads (core/namespace/persist/persist_ops.h).  It has workers execute the
 * operations in order, and journals their results.  All of its state derives
 * from the namespace, so the next leader continues where this one stopped.
 * Failed operations are retried, unless the storage will never accept them.
 *
 * - steps.h takes the storage from one consistent state to the next.
 * - claims.c decides when an entry that is in no step is claimed.
 * - order.h decides which operations may start.
 * - queues.c decides which of those starts next, and attempts.c starts it.
 * - recheck.h finds out which version an overwrite replaces.
 * - call_limits.c limits the calls of each storage, and to each worker.
 * - calls.c chooses the worker, and manages its fencing lease.
 * - waits.c serves clients that wait for changes to be persisted.
 * - flush.c persists the data of a stopping worker.
 * - probes.c checks that the workers which it leaves data to are running.
 * - health.c reports stalls and their causes.
 * - refusals.c reports the changes that the storage has refused.
 * - not_removed.c reports the removals that conflicts have cancelled.
 * - link_races.c lets our symbolic links give way to those of other programs.
 * - recovery.c gives up lost files, and undoes the changes held behind them.
 * - unstored.c finds entries that will never reach the storage.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "core/namespace/persist/persist_ops.h"
#include "master/journal/command_times.h"
#include "master/metadata/loader.h"
#include "master/persist/order.h"
#include "master/workers/workers.h"
#include "rpc/server.h"

#define PERSIST_BATCH 1000 /* results, and claims, per journal record */

/* Why persisting makes no progress. */
enum stall {
	STALL_ERROR,      /* attempts fail */
	STALL_SILENT,     /* an attempt neither ends nor advances */
	STALL_LOST,       /* no live worker has the bytes */
	STALL_WORKERLESS, /* no worker is live */
	STALL_READERS,    /* an operation would destroy a version in use */
	STALL_JOURNAL,    /* the journal rejects the records */
	STALLS
};

/* A walk over all backlogs, spread over several loop iterations
 * (backlog_walk.c). */
struct backlog_walk {
	unsigned stage; /* the current backlog, from 1; 0: not running */
	struct backlog_view at, last_queued;
	uint64_t visited;
};

struct number_list {
	uint64_t *at;
	size_t n, capacity;
};

struct persister_options {
	struct loop *loop;
	struct journal *journal;
	struct loader *loader;
	struct workers *workers;
	const struct command_times *times;
	/* Whether an operation must wait because a client may still read the
	 * version that it destroys.  `awaited` means that a client is waiting
	 * for the operation.  May be NULL. */
	bool (*holds)(void *owner, const struct persist_op_view *op,
		      bool awaited);
	/* Whether such a version is being cached.  Required with `holds`. */
	bool (*is_loading)(void *owner, const struct persist_op_view *op);
	/* Optional, and asked before each attempt.  -EINPROGRESS delays it, and
	 * any other error counts as the storage's answer.  ERR_CONFLICT is a
	 * refusal after which a file gets its conflict name.  `condition` is
	 * all zeros.  If it is set, and then fails, the question is repeated.
	 */
	int (*admit)(void *owner, const struct persist_op_view *op,
		     struct persist_op_condition *condition, struct err *err);
	/* Optional.  In a *suspended* mount, no operation starts, and no
	 * automatic recovery. */
	bool (*suspends)(void *owner, uint32_t mount);
	void *owner;
};

struct persister {
	struct persister_options o;

	/* private */
	struct map ops;    /* struct scheduled_op, by number */
	struct map by_ino; /* those created by a claim, by ino */
	uint64_t last_op;  /* the last operation taken from the namespace */
	struct order order;
	struct steps *steps;
	struct rechecks *rechecks;
	unsigned step_records; /* journal records of the steps, in flight */
	struct list storages;  /* struct persist_storage */
	struct map executors;  /* struct op_executor, by worker */
	unsigned calls;        /* calls to workers in flight */
	size_t next_executor;  /* where calls_choose() begins, in workers.at */
	struct list waits;     /* struct persist_wait */
	struct list active_waits; /* those that no single operation ends */

	struct claims {
		/* Time of the next search for mounts with a backlog. */
		uint64_t next_ms;
		uint64_t hurried_until_ms;
		bool ended; /* by persister_drain() */
	} claims;

	/* Operations whose results are to be journalled, and the one record
	 * that is in flight. */
	struct list ended;
	struct persist_round *round;
	uint64_t next_round_ms;

	/* A snapshot for settling: `ended` operations had ended when the loader
	 * had issued `asked` requests. */
	struct {
		uint64_t ended, asked;
		uint64_t next_ms;
		struct journal_req req;
		bool journalling;
	} settle;

	struct flushes {
		struct map by_worker; /* struct stopping_worker */
		struct backlog_walk walk;
		uint64_t next_walk_ms;
		struct number_list claims; /* inos for the next round */
	} flushes;

	struct probes {
		struct map by_worker; /* struct worker_probe */
		uint64_t round;
	} probes;

	struct health {
		struct backlog_walk walk;
		uint64_t next_walk_ms, next_metrics_ms;
		/* Results of the last complete walk, and of the running one. */
		struct health_survey {
			/* Wall time; 0: no unpersisted data. */
			uint64_t oldest_ms;
			uint64_t lost;       /* files that no live worker has */
			size_t live_workers; /* when the walk began */
			bool refused;        /* an entry is HELD_REFUSED */
		} survey, partial;
		/* For each cluster-wide cause of a stall: since when it has
		 * applied, or 0. */
		uint64_t since_ms[STALLS];
		int refusal; /* error of the last round, or 0 */
	} health;

	struct recoveries {
		struct list queue; /* struct recovery; the first one runs */
		uint64_t began_ms; /* of this term */
		uint64_t
			healthy_ms; /* when nothing was last lost or stranded */
		uint64_t next_ms;   /* of automatic recoveries */
		bool holds_steps;   /* One is undoing stranded steps. */
	} recoveries;

	/* Listings and checks for operations on directories (trees.h). */
	struct list waiting_listings;
	unsigned tree_tasks;

	struct list searches;      /* struct unstored_search */
	uint64_t conflicts_logged; /* of conflicts_count() */
	uint64_t refusals_logged;  /* of refusals_count() */
	struct list not_removed;   /* struct not_removed */
	unsigned n_not_removed;
	/* When paths were removed or renamed (link_races.c).  When the first
	 * map is full, it replaces the second. */
	struct map vacated[2];
	/* The start of this term if they lack earlier operations; or 0. */
	uint64_t vacated_since_ms;
	struct task work;
	bool work_posted;
	struct timer alarm;
	bool stopped;
};

static inline bool persister_suspends(const struct persister *p, uint32_t mount)
{
	return p->o.suspends && p->o.suspends(p->o.owner, mount);
}

/* Starts no work before it returns. */
void persister_init(struct persister *p, const struct persister_options *o);
/* Claims no more entries, so that the pending operations can run out.  Returns
 * whether they have, except for those that are held. */
bool persister_drain(struct persister *p);
/* Cancels calls and waits.  Their callbacks run in later loop iterations. */
void persister_stop(struct persister *p);
bool persister_idle(const struct persister *p);
void persister_close(struct persister *p); /* must be stopped and idle */

/* Call for each record that has changed the namespace. */
void persister_applied(struct persister *p, const struct journal_record *r,
		       const struct namespace_result *res);
/* Call when the set of workers has changed. */
void persister_workers_changed(struct persister *p);
/* Call when a worker is low on space.  For a short time, queued entries are
 * claimed without the usual delay. */
void persister_hurry(struct persister *p, uint32_t worker);
/* Call just before the record is submitted to the journal. */
void persister_before_rename(struct persister *p,
			     const struct rename_record *r);

/* Renews a worker's fencing lease (the call `permit`).  Returns an array that
 * `reply` points to, and that the caller frees. */
uint64_t *persister_renew_lease(struct persister *p,
				const struct permit_request *req,
				struct permit_reply *reply);
/* Serves the call `moved`. */
void persister_moved(struct persister *p, struct rpc_call *call,
		     const struct moved_request *req);

/* Stores up to `max` messages about failures and stalls, and returns their
 * number.  The caller frees each. */
unsigned persister_warnings(struct persister *p, char **out, unsigned max);
/* Whether persisting to this mount fails or makes no progress. */
bool persister_is_stalled(const struct persister *p, uint32_t mount);

/* Serve the calls `flush_worker` and `unstored`. */
void persister_flush(struct persister *p, struct rpc_call *call,
		     const struct flush_worker_request *req);
void persister_unstored(struct persister *p, struct rpc_call *call,
			const struct unstored_request *req);
/* Serves the call `recover` (recovery.h). */
void persister_recover(struct persister *p, struct rpc_call *call,
		       const struct recover_request *req);
/* Whether no worker with the draft is live or expected back (loss.h). */
bool persister_knows_loss(const struct persister *p,
			  const struct staged *staged);
/* Whether a stopping worker still waits for changes to be persisted. */
bool persister_is_flushing(const struct persister *p);
/* Whether any change is queued or being persisted. */
bool persister_has_work(const struct persister *p);

struct persist_numbers {
	uint64_t ops;          /* pending operations */
	uint64_t failing;      /* those whose last attempt has failed */
	uint64_t files, bytes; /* data that only workers have */
	uint64_t age_s;        /* of the oldest of these bytes */
	uint64_t lost;         /* files whose data no live worker has */
	unsigned stalls;       /* a bit for each enum stall that applies */
};

struct persist_numbers persister_numbers(const struct persister *p);

/* The state of a `persist` call.  The caller zeroes it, and keeps it valid
 * until `done`. */
struct persist_wait {
	uint64_t ino, since;
	bool all;
	bool release; /* see PERSIST_REQUEST */
	/* The caller wrote the file: a conflict ends the wait. */
	bool by_writer;
	/* `reply` is NULL if this master is no longer the leader. */
	void (*done)(struct persist_wait *w, const struct persist_reply *reply);

	/* private */
	struct persister *p;
	struct list link;
	/* In `active_waits`, or in the `waits` of an operation. */
	struct list update_link;
	/* What may still be pending: inos of entries, and numbers of move and
	 * delete operations. */
	struct number_list entries, ops;
	/* Pairs of inos: a listed hard link, and the primary of its group. */
	struct number_list links;
	bool has_more;    /* There were too many entries to list them all. */
	bool met_refusal; /* The storage has refused one of them. */
	size_t claimed;   /* how many of `entries` were offered to a round */
	struct timer limit;
};

/* `done` may be called before this returns. */
void persister_wait(struct persister *p, struct persist_wait *w);
/* For a wait that is done: returns 0, or an error if the storage has refused
 * one of its changes. */
int persister_wait_refusal(const struct persist_wait *w, struct err *err);
