/*
 * The persister: has storages follow the namespace
 *(core/namespace/persist_ops.h).
 *
 * It claims what is due, has workers carry the steps out in their order, and
 * journals their ends.  All that it knows follows from the tree, so the next
 * leader goes on where this one stopped.  What fails is tried again for ever.
 *
 *	claims.c  when what is due becomes a step
 *	order.h   which steps may begin
 *	queues.c  which of those is next
 *	calls.c   which worker carries it out, and under which permit
 *	waits.c   who waits for some of it
 *	flush.c   what a stopping worker waits for
 *	health.c  what makes no progress, and why
 *	unstored.c  what a storage will not get by waiting
 *
 * Master's loop.
 */
#pragma once

#include "core/namespace/persist_ops.h"
#include "master/journal/command_times.h"
#include "master/metadata/loader.h"
#include "master/persist/order.h"
#include "master/workers/workers.h"
#include "rpc/server.h"

#define PERSIST_BATCH 1000 /* of each kind in one record */

/* Why persisting makes no progress. */
enum stall {
	STALL_ERROR,      /* attempts fail */
	STALL_SILENT,     /* an attempt neither ends nor advances */
	STALL_LOST,       /* no live worker has the bytes */
	STALL_WORKERLESS, /* no worker is live */
	STALL_READERS, /* a step would destroy a version that is being read */
	STALL_JOURNAL, /* the journal does not take the records */
	STALLS
};

/* A walk over all backlogs that may continue in later turns (backlog_walk.c).
 */
struct backlog_walk {
	unsigned stage; /* which backlog it is in, from 1; 0: not running */
	struct backlog_view at, last_due;
	uint64_t visited;
};

struct number_list {
	uint64_t *at;
	size_t n, room;
};

struct persister_options {
	struct loop *loop;
	struct journal *journal;
	struct loader *loader;
	struct workers *workers;
	const struct command_times *times;
	/* Whether a step is to wait, as somebody may still read what it
	 * destroys; `awaited`: somebody waits for it.  May be NULL. */
	bool (*holds)(void *owner, const struct persist_op_view *step,
		      bool awaited);
	void *owner;
};

struct persister {
	struct persister_options o;

	/* private */
	struct map steps;   /* struct persist_step, by number */
	struct map by_ino;  /* those of them that an entry was claimed for */
	uint64_t last_step; /* that was taken from the tree */
	struct order order;
	struct list storages; /* struct persist_storage */
	struct map carriers;  /* struct carrier, by worker */
	unsigned calls;       /* to workers, that are not answered */
	struct list waits;    /* struct persist_wait */

	struct claims {
		uint64_t
			next_ms; /* when mounts with a backlog are looked for */
		uint64_t hurried_until_ms;
	} claims;

	/* Steps whose ends are to be journalled, and the one record that is on
	 * its way. */
	struct list ended;
	struct persist_round *round;
	uint64_t next_round_ms;

	/* So many steps had `ended` when the loader had `asked` so often. */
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

	struct health {
		struct backlog_walk walk;
		uint64_t next_walk_ms, next_metrics_ms;
		/* Of the last complete walk, and of the running one. */
		struct health_survey {
			uint64_t
				oldest_ms; /* wall time; 0: nothing is staged */
			uint64_t lost_resting;
		} survey, partial;
		/* Since when a cause of the whole cluster holds; 0: it does
		 * not.
		 */
		uint64_t since_ms[STALLS];
		int refusal; /* of the last round, or 0 */
	} health;

	struct list searches;      /* struct unstored_search */
	uint64_t conflicts_logged; /* of conflicts_count() */
	struct task work;
	bool work_posted;
	struct timer alarm;
	bool stopped;
};

/* Nothing is begun before this returns. */
void persister_init(struct persister *p, const struct persister_options *o);
/* Ends calls and waits; their callbacks come on the next turns. */
void persister_stop(struct persister *p);
bool persister_idle(const struct persister *p);
void persister_close(struct persister *p); /* it is stopped and idle */

/* For each record that has changed the tree. */
void persister_applied(struct persister *p, const struct journal_record *r);
/* The set of workers has changed. */
void persister_workers_changed(struct persister *p);
/* A worker is short of room: for a moment, what is due is claimed at once. */
void persister_hurry(struct persister *p);

/* Answers the call `permit`; the caller frees the array that is returned, to
 * which `reply` points. */
uint64_t *persister_permit(struct persister *p,
			   const struct permit_request *req,
			   struct permit_reply *reply);
/* Whether the worker that says so carries that step out; counts the files. */
bool persister_moved(struct persister *p, const struct moved_request *req);

/* Up to `max` messages about what fails or makes no progress, each for the
 * caller to free; returns their number. */
unsigned persister_warnings(struct persister *p, char **out, unsigned max);
/* Whether persisting to this mount fails or makes no progress. */
bool persister_is_stalled(const struct persister *p, uint32_t mount);

/* Answer the calls `flush_worker` and `unstored`. */
void persister_flush(struct persister *p, struct rpc_call *call,
		     const struct flush_worker_request *req);
void persister_unstored(struct persister *p, struct rpc_call *call,
			uint64_t ino);
/* Whether a stopping worker still waits for changes to be persisted. */
bool persister_is_flushing(const struct persister *p);
/* Whether any change is due or on its way to a storage. */
bool persister_has_work(const struct persister *p);

struct persist_numbers {
	uint64_t steps;        /* that have not ended */
	uint64_t failing;      /* those whose last attempt has failed */
	uint64_t files, bytes; /* that only workers have */
	uint64_t age_s;        /* of the oldest of these bytes */
	unsigned stalls;       /* a bit for each enum stall that holds */
};

struct persist_numbers persister_numbers(const struct persister *p);

/* A call `persist`; the caller's memory, zeroed, until `done`. */
struct persist_wait {
	uint64_t ino, since;
	bool all;
	bool by_writer; /* of that file: a conflict ends the wait */
	/* `reply` is NULL if this master leads no more. */
	void (*done)(struct persist_wait *w, const struct persist_reply *reply);

	/* private */
	struct persister *p;
	struct list link;
	/* What may be left: inos of entries, and numbers of the steps that move
	 * or delete. */
	struct number_list entries, steps;
	/* Pairs of inos: a listed hard link, and the primary of its group. */
	struct number_list links;
	bool has_more;  /* There were too many entries to list them all. */
	size_t claimed; /* So many of `entries` were offered to a round. */
	struct timer limit;
};

/* `done` may come before this returns. */
void persister_wait(struct persister *p, struct persist_wait *w);
