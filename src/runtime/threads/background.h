/*
 * Submits low-priority work to a thread pool.
 *
 * Background work, such as the fetches of a load job, waits behind other work
 * in every queue.  But a client may start to wait for work that is already
 * queued, so each queue limits how often background work is overtaken.
 */
#pragma once

#include "runtime/threads/workpool.h"

enum { BACKGROUND_OVERTAKEN_MAX = 64 };

/* workpool_submit() for background work. */
void workpool_submit_background(struct workpool *pool, struct loop *loop,
				struct task *t, task_work_fn work,
				task_fn done);
