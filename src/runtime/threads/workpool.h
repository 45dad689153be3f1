/*
 * Blocking work off the event loops.
 *
 * One pool per kind of waiting ("ssd0", "nfs"), so that a slow under-storage
 * cannot hold up disk reads.  Any loop may submit to any pool; the pool locks
 * inside.
 */

#pragma once

#include "runtime/loop/loop.h"

struct workpool;

/*
 * `name` is seen in the names of the threads.  With 0 threads the work is done
 * inside workpool_submit() and only the callback waits: for simulated loops.
 * Exits on out of memory; fails only if threads cannot be created.
 */
int workpool_new(struct workpool **out, const char *name, unsigned threads);

/* For work that nobody waits for: the threads keep their share of processors,
 * but interrupt nobody when they wake up, and so work in batches on a busy
 * host. */
void workpool_set_background(struct workpool *pool);

/* Waits for running work, cancels queued work, joins the threads, frees the
 * pool.  Callbacks still come, on their loops. */
void workpool_close(struct workpool *pool);

/* work(t) on a thread of the pool, then done(t) on `loop`: exactly once, never
 * before this returns. */
void workpool_submit(struct workpool *pool, struct loop *loop, struct task *t,
		     task_work_fn work, task_fn done);

/* Takes back work that has not begun: done(t) comes with -ECANCELED.  Else it
 * has no effect.  Not after done(t) began. */
void workpool_cancel(struct workpool *pool, struct task *t);
