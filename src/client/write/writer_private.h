/*
 * The in-process state of a file writer, shared by writer.c (the queue of
 * operations) and writer_commit.c (commits).
 *
 * None of this state survives a restart; the part that does is in
 * writer_state.h.  Each enum is an independent state machine.  Its transition
 * table is next to the function that changes it.
 */
#pragma once

#include <errno.h>

#include "client/calls/storage_wait.h"
#include "client/write/merge.h"

/* Whether writer_advance() is on the stack. */
enum writer_activity {
	WRITER_IDLE,
	WRITER_ADVANCING,
	WRITER_CLOSING, /* a callback has closed it; freed on the way out */
};

/* The progress of the first operation in the queue. */
enum op_phase {
	OP_STARTING,
	OP_BUFFERED, /* an edit that is in memory, and waits for free space */
	/* A background commit that has found the draft not to be spilling, and
	 * has therefore begun to sync it. */
	OP_SYNCING,
};

/* The asynchronous step that the current commit is waiting for. */
enum commit_step {
	COMMIT_STEP_NONE,
	COMMIT_STEP_MERGE,   /* replaying the edits on another host's version */
	COMMIT_STEP_MASTER,  /* the `commit` call */
	COMMIT_STEP_STORAGE, /* the `persist` call */
};

/* What the steps of the current commit have found so far. */
enum commit_outcome {
	OUTCOME_OK,
	OUTCOME_CONFLICT, /* another host has committed; a merge is needed */
	OUTCOME_REMOVED,  /* the file was removed; the operation returns 0 */
	OUTCOME_FAILED,   /* the operation returns writer.error */
};

struct writer {
	struct draft draft;
	void *own_memory; /* NULL if the caller has provided the memory */
	struct list ops;  /* queued operations; the first may have started */
	unsigned reads;   /* in flight, and no longer in `ops` */
	enum writer_activity activity;
	enum op_phase phase;
	bool holds_commits; /* see writer_hold_commits() */

	/* These describe the first operation, if that is a commit. */
	enum commit_step step;
	enum commit_outcome outcome;
	int error; /* with OUTCOME_FAILED; otherwise 0 */
	struct cluster_call call;
	uint64_t first_sent_ms; /* of a commit that has no reply yet, or 0 */
	struct merge *merge;    /* kept until its commit has a reply */
	uint64_t unreadable;    /* a version that a merge could not read */
	unsigned failed_merges; /* onto that version */
	struct commit_reply *reply; /* a copy of the master's, or NULL */
	struct storage_wait storage;
};

static inline struct writer_op *writer_first_op(const struct writer *w)
{
	return list_entry(w->ops.next, struct writer_op, link);
}

/* Returns `rv`, the result of a draft function, and copies its error message to
 * the operation. */
static inline int writer_draft_result(struct writer *w, struct writer_op *op,
				      int rv)
{
	if (rv && rv != -EINPROGRESS)
		op->err = w->draft.err;
	return rv;
}

/* ---- writer.c ---- */

void writer_set_phase(struct writer *w, enum op_phase to);
/* Runs queued operations until one has to wait.  May free the writer. */
void writer_advance(struct writer *w);

/* ---- writer_commit.c ---- */

/* Takes the next step of the commit `op`, the first operation.  Returns its
 * result, or -EINPROGRESS if it has to be called again later. */
int writer_commit_run(struct writer *w, struct writer_op *op);
/* Resets the commit state for the next operation.  Returns the master's reply
 * or NULL, which the caller passes to writer_commit_free_reply(). */
struct commit_reply *writer_commit_finish(struct writer *w);
void writer_commit_free_reply(struct commit_reply *r);
