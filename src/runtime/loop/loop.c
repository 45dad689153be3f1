#include "runtime/loop/loop.h"

#include <assert.h>
#include <stdckdint.h>

const void *loop_this_thread(void)
{
	static thread_local char marker;

	return &marker;
}

bool loop_is_owned(const struct loop *l)
{
	const void *owner = l->owner;

	return !owner || owner == loop_this_thread();
}

void loop_init(struct loop *l, const struct loop_ops *ops)
{
	l->ops = ops;
	l->transport = NULL;
	timers_init(&l->timers);
	l->wake_ms = UINT64_MAX;
	l->owner = NULL;
	list_init(&l->posted);
	mutex_init(&l->mutex);
}

void loop_close(struct loop *l)
{
	assert(timers_next_ms(&l->timers) == UINT64_MAX &&
	       list_empty(&l->posted));
	mutex_close(&l->mutex);
}

void loop_post(struct loop *l, struct task *t, task_fn run)
{
	t->run = run;
	mutex_lock(&l->mutex);
	list_push_back(&l->posted, &t->link);
	/* Locked, since the task may end the loop.  wake() may release the
	 * mutex while it keeps the loop alive in another way. */
	l->ops->wake(l);
	mutex_unlock(&l->mutex);
}

void loop_timer_start(struct loop *l, struct timer *t, uint64_t delay_ms,
		      timer_fn fire)
{
	const uint64_t now_ms = loop_now_ms(l);

	/* A deadline that is over makes a delay that wraps around. */
	if (ckd_add(&t->at_ms, now_ms, delay_ms))
		t->at_ms = now_ms;
	t->fire = fire;
	timers_add(&l->timers, t);
	if (t->at_ms < l->wake_ms) {
		l->wake_ms = t->at_ms;
		l->ops->wake_at(l, l->wake_ms);
	}
}

void loop_timer_stop(struct timer *t)
{
	list_remove(&t->link);
}

uint64_t loop_clock_us(const struct loop *l)
{
	return l->ops->clock_us(l);
}

uint64_t loop_now_ms(const struct loop *l)
{
	assert(loop_is_owned(l));
	return l->ops->now_ms(l);
}

bool loop_has_posted(struct loop *l)
{
	bool any;

	mutex_lock(&l->mutex);
	any = !list_empty(&l->posted);
	mutex_unlock(&l->mutex);
	return any;
}

bool loop_turn(struct loop *l)
{
	struct list tasks, due, *link;
	bool any = false;
	struct task *task;
	struct timer *timer;

	assert(loop_is_owned(l));
	mutex_lock(&l->mutex);
	list_take(&tasks, &l->posted);
	mutex_unlock(&l->mutex);
	for (; (link = list_pop_front(&tasks)); any = true) {
		task = list_entry(link, struct task, link);
		task->run(task);
	}

	timers_take_due(&l->timers, loop_now_ms(l), &due);
	for (; (link = list_pop_front(&due)); any = true) {
		timer = list_entry(link, struct timer, link);
		timer->fire(timer);
	}
	l->wake_ms = timers_next_ms(&l->timers);
	if (l->wake_ms != UINT64_MAX)
		l->ops->wake_at(l, l->wake_ms);
	return any;
}
