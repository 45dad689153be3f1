/* The state that all folders of the persister share
 * (master/persist/persister.h).
 */
#pragma once

#include "core/namespace/persist/persist_ops.h"
#include "master/journal/command_times.h"
#include "master/metadata/loader.h"
#include "master/persist/ops/backlog_walk.h"
#include "master/persist/ops/order.h"
#include "master/workers/workers.h"

#define PERSIST_BATCH 1000 /* results, and claims, per journal record */
#define PERSIST_PATH  8192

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
	const struct op_observer *observer;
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
	bool round_is_awaited; /* A client waits for some of its claims. */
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

	/* Listings and checks for operations on directories (checks/trees.h).
	 */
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

struct namespace *persister_tree(const struct persister *p);
uint64_t persister_now_ms(const struct persister *p);
uint64_t persister_wall_ms(const struct persister *p);
void number_add(struct number_list *l, uint64_t number);
/* Gets the operation's path in the namespace.  Returns its length, or an
 * error. */
ssize_t persister_op_path(const struct persister *p,
			  const struct persist_op_view *v,
			  char path[2 * PERSIST_PATH]);
/* Schedule a run of the persister: in the next loop iteration, or at
 * `at_ms`. */
void persister_wake(struct persister *p);
void persister_wake_at(struct persister *p, uint64_t at_ms);
/* Whether any change is queued or being persisted. */
bool persister_has_work(const struct persister *p);
