/*
 * Tasks that one event loop collects for another, to wake it only once.
 *
 * An outbox belongs to the sending loop.  What that loop wrote before
 * outbox_add() is visible to the task.
 */
#pragma once

#include "runtime/loop/loop.h"

struct outbox {
	struct loop *from, *to;
	struct list tasks;
	struct timer timer; /* on `from`; runs while there are tasks */
};

void outbox_init(struct outbox *o, struct loop *from, struct loop *to);

/* Posts the task after `within_ms` at the latest; 0 means after this iteration
 * of the loop.  Tasks run in the order in which they were added. */
void outbox_add(struct outbox *o, struct task *t, task_fn run,
		uint64_t within_ms);
/* Posts all tasks now. */
void outbox_flush(struct outbox *o);
