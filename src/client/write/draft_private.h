/*
 * Declarations shared by the files that send a writer's edits to workers:
 * draft.c (the interface in draft.h), draft_workers.c (choosing and dropping
 * workers), draft_send.c (the calls to them) and draft_move.c (leaving a worker
 * that is stopping).
 */
#pragma once

#include "client/write/draft.h"

/* A draft_write or draft_copy call.  It may outlive its draft. */
struct draft_call {
	struct cluster_call call;
	struct list link;
	struct draft *draft; /* NULL: cancelled, so the reply is ignored */
	uint32_t worker;
	uint64_t first, last; /* the edits in the call */
	uint64_t length;      /* the expected file length, if the call syncs */
	/* Properties of the request.  They never change. */
	bool syncs, may_spill;
	bool waits; /* with SPACE_WAIT_LONG */
	bool alone; /* the worker had acknowledged all earlier edits */
};

static inline void draft_save(struct draft *d)
{
	writer_memory_save(d->memory, &d->s);
}

/* ---- draft.c ---- */

/* Asserts that the transition is allowed. */
void draft_set_spill(struct draft *d, enum draft_spill to);

/* ---- draft_workers.c ---- */

/* The best worker that the draft does not use yet, or 0.  It prefers a healthy
 * worker, then one on another host and in another zone than the draft's others.
 * Among those, it prefers a worker on this host, then one that has the base
 * version, then the placement order.  With an affinity, its worker takes the
 * place of the one on this host.
 */
uint32_t draft_next_worker(const struct draft *d);
/* The same, but only a worker that is neither avoided nor stopping. */
uint32_t draft_next_healthy(const struct draft *d);
/* The worker for one more replica, or 0 if none is needed or suitable. */
uint32_t draft_next_replica(const struct draft *d);
/* Makes all drafts of this client prefer other workers for that long. */
void draft_avoid_worker(struct draft *d, uint32_t worker, uint64_t ms);
/* Whether a worker set is about to arrive that may allow an optional replica.
 */
bool draft_awaits_worker_set(struct draft *d);
/* Chooses the workers for a new draft, or starts to wait for one. */
void draft_choose_workers(struct draft *d);
/* Adds a worker that has the edits up to number `has`. */
void draft_add_worker(struct draft *d, uint32_t worker, uint64_t has);
/* NULL if the draft does not use that worker. */
struct draft_feed *draft_feed_of(struct draft *d, uint32_t worker);
/* Continues without a worker.  Returns false if that is impossible. */
bool draft_drop_worker(struct draft *d, uint32_t worker);
/* Abandons the copy to d->copy_target. */
void draft_drop_copy_target(struct draft *d);
/* Makes the worker to which a move has last failed a candidate again. */
void draft_readmit_target(struct draft *d);

/* Cancels the calls to one worker, or to all if it is 0.  Edits that have not
 * been acknowledged will be sent again. */
void draft_cancel_calls(struct draft *d, uint32_t worker);
/* Reports the draft as closed to a worker, unless a pending commit names it. */
void draft_report_closed(struct draft *d, uint32_t worker);
void draft_forget_spilled(struct draft *d);

/* Whether all uncommitted edits are still in memory, and no commit is pending,
 * so that they could be sent to a new draft. */
bool draft_can_restart(const struct draft *d);
/* Closes the draft on its workers.  The uncommitted edits go to a new one. */
void draft_reset(struct draft *d);
/* The same, but keeps d->spill. */
void draft_leave_workers(struct draft *d);
/* Stops sending until the owner has received this error. */
void draft_fail(struct draft *d, int code);

/* Sends any edits that are due and notifies the owner, which may close `d`. */
void draft_continue(struct draft *d);
/* Starts the timer that detects unreachable workers. */
void draft_watch_workers(struct draft *d);
void draft_on_worker_set(struct peer_set_wait *wait, int code,
			 const struct err *err);

/* ---- draft_send.c ---- */

/* Sends each worker the edits that are due. */
void draft_send(struct draft *d);
/* Copies the synced draft to another worker if it has too few replicas.
 * Returns true while such a copy is in progress. */
bool draft_add_replica(struct draft *d);
/* Begins to copy the draft to `worker`.  If `replaced` is 0, the draft's
 * workers have all edits.  Otherwise the copy has the edits of that worker, and
 * then takes its place. */
void draft_copy_to(struct draft *d, uint32_t worker, uint32_t replaced);

/* ---- draft_move.c ---- */

bool draft_worker_is_stopping(const struct draft *d, uint32_t worker);
