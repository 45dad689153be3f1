/*
 * Further event loops, each on its own thread, that take work off a busy loop.
 *
 * This is the one way in which a process runs more than one loop.  Its users
 * either let the pool place their jobs, or address the loops by index.
 *
 * Handing work over costs two wake-ups, so the owner keeps it until its thread
 * needs most of a core.  The number of loops in use then follows their CPU
 * time: one for every half core.  Threads start on demand.
 *
 * Long jobs are handed over at a lower load.  Their wake-ups cost little in
 * comparison, and they delay all other work of the owner.
 *
 * Call all functions on the owner's loop.
 */
#pragma once

#include "runtime/loop/loop.h"

struct loop_pool;

struct loop_pool_options {
	const char *name; /* of the threads; it is not copied */
	unsigned most;    /* maximum number of loops */
	bool always;      /* Use all loops regardless of the load. */
	/* For jobs that cost hardly more than handing them over: use the loops
	 * only while they and the owner together fill a core. */
	bool last_resort;
	/* May be NULL.  Sets up a new loop, which does not run yet: it may be
	 * used as if it were the caller's.  After a negative code the loop is
	 * freed.  After 0 it is certain to run. */
	int (*prepare)(void *arg, struct loop *loop, unsigned index);
	void *arg;
};

struct loop_pool *loop_pool_new(struct loop *owner,
				const struct loop_pool_options *o);
/* Runs the tasks that have been posted to the loops, and joins the threads. */
void loop_pool_stop(struct loop_pool *p);
/* After loop_pool_stop().  The loops must have no timers or watches left. */
void loop_pool_free(struct loop_pool *p);

/* The number of loops that the load calls for, from 0 to `most`.  It is cheap
 * enough to call for each request. */
unsigned loop_pool_wanted(struct loop_pool *p);
/* Returns loop `index`, which is below `most`, and starts all loops up to it.
 * Returns NULL and sets errno if one of them cannot be started. */
struct loop *loop_pool_at(struct loop_pool *p, unsigned index);

/* Returns the loop that has the fewest jobs and is not overloaded, and counts
 * one more for it.  Returns NULL if the owner should do the job itself. */
struct loop *loop_pool_begin_job(struct loop_pool *p, bool is_long);
void loop_pool_end_job(struct loop_pool *p, const struct loop *loop);
/* For jobs that can move.  Returns true if the caller should end one job on
 * `loop`, which is overloaded or no longer wanted. */
bool loop_pool_sheds_job(struct loop_pool *p, const struct loop *loop);
