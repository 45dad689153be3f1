/*
 * Has workers make a draft whose content is a version of another file, so that
 * no byte passes the master: one call each, whose base is that version.
 */
#pragma once

#include "master/jobs/kind.h"

struct copy_draft;

struct copy_draft_call {
	struct copy_draft *of;
	struct rpc_pending pending;
	bool asked; /* and has not answered yet */
};

struct copy_draft {
	struct job *job;
	/* Comes once, later.  0: `workers` have sealed it, as `staged`. */
	void (*done)(struct copy_draft *d, int code);
	struct staged staged;
	struct err err;

	/* private */
	uint32_t workers[DURABLE_MAX];
	struct copy_draft_call calls[DURABLE_MAX];
	unsigned unanswered;
	uint32_t shunned; /* has failed the last time, and is the last choice */
	struct timer tell_open;
	uint64_t told_ms;
};

/* For the file `ino`, on `durable` workers or as many as there are.
 * ERR_NO_WORKER: there is none, and `done` does not come. */
int copy_draft_start(struct copy_draft *d, const struct inode_view *source,
		     uint64_t ino, unsigned durable) MUST_CHECK;
/* If it is under way, `done` comes soon. */
void copy_draft_cancel(struct copy_draft *d);
/* After `done`: no commit of it is on its way. */
void copy_draft_close(struct copy_draft *d);
