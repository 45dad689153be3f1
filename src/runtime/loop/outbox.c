/* Passes tasks to another event loop in batches. */
#include "runtime/loop/outbox.h"

#include <stdlib.h>

#include "base/mem.h"

struct batch {
	struct task task;
	struct list tasks;
};

void outbox_init(struct outbox *o, struct loop *from, struct loop *to)
{
	o->from = from;
	o->to = to;
	list_init(&o->tasks);
	list_init(&o->timer.link);
}

static void batch_run(struct task *t)
{
	struct batch *b = container_of(t, struct batch, task);
	struct list *link;

	while ((link = list_pop_front(&b->tasks))) {
		t = list_entry(link, struct task, link);
		t->run(t);
	}
	free(b);
}

void outbox_flush(struct outbox *o)
{
	struct batch *b;

	if (list_empty(&o->tasks))
		return;
	loop_timer_stop(&o->timer);
	b = mem_alloc(sizeof(*b));
	list_take(&b->tasks, &o->tasks);
	loop_post(o->to, &b->task, batch_run);
}

static void on_outbox_due(struct timer *t)
{
	outbox_flush(container_of(t, struct outbox, timer));
}

void outbox_add(struct outbox *o, struct task *t, task_fn run,
		uint64_t within_ms)
{
	if (list_empty(&o->tasks) ||
	    o->timer.at_ms > loop_now_ms(o->from) + within_ms) {
		loop_timer_stop(&o->timer);
		loop_timer_start(o->from, &o->timer, within_ms, on_outbox_due);
	}
	t->run = run;
	list_push_back(&o->tasks, &t->link);
}
