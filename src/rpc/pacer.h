/*
 * Schedules the steps of TLS handshakes so that they do not stall a loop.
 *
 * A handshake costs about a millisecond of CPU time, and after a failover
 * thousands arrive at once.  Steps therefore wait in a queue.  The loop runs
 * them for a short time in each iteration, and serves its other connections in
 * between.  If a backlog builds up and threads are allowed, a few threads take
 * over.
 */
#pragma once

#include "runtime/loop/loop.h"

struct pacer;

enum pacer_priority {
	PACER_QUORUM,  /* between masters: Raft must not wait for clients */
	PACER_STARTED, /* finish a handshake before starting another */
	PACER_NEW,
	PACER_PRIORITIES
};

/* The caller owns the struct. */
struct pacer_job {
	int (*work)(struct pacer_job *job);
	/* Called on the loop with the result of `work`. */
	void (*done)(struct pacer_job *job, int code);
	bool on_loop; /* `work` may not run on another thread */

	/* private */
	struct pacer *pacer;
	bool queued;
	struct list link;
	struct task task;
};

struct pacer *pacer_new(struct loop *loop);
/* A process that may fork must not call this. */
void pacer_allow_threads(struct pacer *p);
/* Joins the threads.  Their jobs complete on the loop, with -ECANCELED if they
 * had not started. */
void pacer_stop_threads(struct pacer *p);
/* No job may be left. */
void pacer_free(struct pacer *p);

/* `done` is called once, and never before this returns. */
void pacer_submit(struct pacer *p, struct pacer_job *job,
		  enum pacer_priority priority);
/* Returns true if the job was still queued; `done` is not called then. */
bool pacer_cancel(struct pacer_job *job);
