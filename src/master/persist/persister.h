/*
 * The persister: has storages follow the namespace (core/steps.h).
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
 *
 * Master's loop.
 */
#pragma once

#include "core/steps.h"
#include "master/metadata/loader.h"
#include "master/persist/order.h"
#include "master/workers/workers.h"

#define PERSIST_BATCH 1000 /* of each kind in one record */

struct persister_options {
	struct loop *loop;
	struct journal *journal;
	struct loader *loader;
	struct workers *workers;
	/* Whether a step is to wait, as somebody may still read what it
	 * destroys; `awaited`: somebody waits for it.  May be NULL. */
	bool (*holds)(void *owner, const struct step_view *step, bool awaited);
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
		/* A pass over what is due is under way, and has come to the
		 * entry `after`; else the next one begins at `next_ms`. */
		bool passing;
		uint64_t after, next_ms;
		uint64_t passed_over, lost; /* entries, in this pass */
		uint64_t were_lost;         /* in the last one */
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

	uint64_t counted_ms; /* when the metrics were set */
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
uint64_t *persister_permit(struct persister *p, uint32_t worker,
			   struct permit_reply *reply);
/* Whether the worker that says so carries that step out; counts the files. */
bool persister_moved(struct persister *p, const struct moved_request *req);

/* A sentence about what does not go on, for the caller to free; NULL: all does.
 */
char *persister_warning(const struct persister *p);

struct persist_numbers {
	uint64_t steps;        /* that have not ended */
	uint64_t failing;      /* those whose last attempt has failed */
	uint64_t files, bytes; /* that only workers have */
};

struct persist_numbers persister_numbers(const struct persister *p);

struct number_list {
	uint64_t *at;
	size_t n, room;
};

/* A call `persist`; the caller's memory, zeroed, until `done`. */
struct persist_wait {
	uint64_t ino, since;
	bool all;
	/* `reply` is NULL if this master leads no more. */
	void (*done)(struct persist_wait *w, const struct persist_reply *reply);

	/* private */
	struct persister *p;
	struct list link;
	/* What may be left: inos of entries, and numbers of the steps that move
	 * or delete. */
	struct number_list entries, steps;
	bool has_more;  /* There were too many entries to list them all. */
	size_t claimed; /* So many of `entries` were offered to a round. */
	struct timer limit;
};

/* `done` may come before this returns. */
void persister_wait(struct persister *p, struct persist_wait *w);
