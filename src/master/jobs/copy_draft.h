/*
 * Has workers copy a file version into a new draft, for the copy and move jobs.
 *
 * Each worker gets one `draft_write` call with that version as its base, and
 * fetches the data itself, so no data passes through the master.
 */
#pragma once

#include "master/jobs/kind.h"

struct copy_draft;

struct copy_draft_call {
	struct copy_draft *of;
	struct rpc_pending pending;
	bool asked; /* the call is in flight */
};

struct copy_draft {
	struct running_job *job;
	/* Called once, asynchronously.  0: the workers have synced the draft
	 * that `staged` describes. */
	void (*done)(struct copy_draft *d, int code);
	struct staged staged;
	struct err err;

	/* private */
	uint32_t workers[DURABLE_MAX];
	struct copy_draft_call calls[DURABLE_MAX];
	unsigned unanswered;
	unsigned counted;     /* from workers_begin_commit() */
	uint32_t last_failed; /* this worker is the last choice
			       */
	struct timer keepalive;
	uint64_t keepalive_ms;
};

/* Creates the draft for file `ino` with the plan's replicas.  ERR_NO_WORKER:
 * no worker is available, and `done` is not called. */
int copy_draft_start(struct copy_draft *d, const struct inode_view *source,
		     uint64_t ino, const struct write_plan *plan) MUST_CHECK;
/* Cancels the calls in flight, if any; `done` is then called soon. */
void copy_draft_cancel(struct copy_draft *d);
/* Call these before and after the journal applies the draft's commit.  -EIO,
 * with d->err: its workers are stopping, so the draft must not be committed. */
int copy_draft_begin_commit(struct copy_draft *d) MUST_CHECK;
void copy_draft_end_commit(struct copy_draft *d);
/* Closes the draft on its workers.  Call it after `done`, when no commit of the
 * draft is in flight. */
void copy_draft_close(struct copy_draft *d);
