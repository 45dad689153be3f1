/*
 * Implements receivers.h.
 *
 * Each receiver is one long task on a loop of a pool.  All wait on the same
 * edge-triggered epoll instance, so a request wakes only one of them.
 */
#include "fuse/session/receivers.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>

#include "base/mem.h"
#include "fuse/session/opcodes.h"
#include "runtime/loop_pool.h"
#include "runtime/loop_uv.h"
#include "runtime/metrics.h"

enum {
	BATCH = 16,          /* requests */
	SHORT_REQUEST = 320, /* bytes; enough for any LOOKUP */
	PAUSE_MS = 50,       /* after a recall */
	LOAD_CHECK_MS = 100,
	TIMED_EVERY = 16, /* batches; see METRIC_fuse_lock_us */
};

enum receivers_state { RECEIVERS_OFF, RECEIVERS_ON, RECEIVERS_RECALLED };

struct receiver {
	struct receivers *all;
	unsigned index, batches;
	struct task task;
	atomic_bool running; /* `task` */

	/* Held while it reads requests and runs deferred calls, but never while
	 * it waits for the loop or for a request. */
	struct mutex busy;
	/* For these three, the receiver needs `busy` or the loop.  The first
	 * loop needs both. */
	unsigned n_requests;
	struct fuse_in_header *requests[BATCH];
	struct list posted;

	uint64_t copies[BATCH][SHORT_REQUEST / sizeof(uint64_t)];
	struct list deferred_tasks;
	unsigned n_deferred;
	struct deferred_call {
		void (*run)(void *state);
		uint64_t state[RECEIVER_STATE_MAX / sizeof(uint64_t)];
	} deferred[BATCH];
};

struct receivers {
	struct loop *first;
	struct loop_pool *pool;
	enum receivers_mode mode;
	int device, epoll;
	const struct receivers_ops *ops;
	void *owner;
	_Atomic enum receivers_state state;
	atomic_uint wanted; /* Receivers from this index on end their tasks. */
	uint64_t paused_until_ms;
	struct timer timer; /* checks the load, or completes a recall */
	unsigned n;
	struct receiver at[];
};

static _Thread_local struct receiver *this_receiver;

struct receivers *receivers_new(struct loop *first, unsigned threads,
				enum receivers_mode mode)
{
	const struct loop_pool_options o = {
		.name = "receive",
		.most = threads < RECEIVERS_MAX ? threads : RECEIVERS_MAX,
		.always = mode != RECEIVERS_BY_LOAD,
		.last_resort = true,
	};
	struct receivers *all =
		mem_alloc(sizeof(*all) + o.most * sizeof(all->at[0]));

	all->first = first;
	all->pool = loop_pool_new(first, &o);
	all->mode = mode;
	all->epoll = -1;
	all->n = o.most;
	list_init(&all->timer.link);
	for (unsigned i = 0; i < all->n; i++) {
		all->at[i].all = all;
		all->at[i].index = i;
		mutex_init(&all->at[i].busy);
		list_init(&all->at[i].posted);
		list_init(&all->at[i].deferred_tasks);
	}
	return all;
}

void receivers_attach(struct receivers *all, int device,
		      const struct receivers_ops *ops, void *owner)
{
	all->device = device;
	all->ops = ops;
	all->owner = owner;
	all->epoll = epoll_create1(EPOLL_CLOEXEC);
}

/* ---- deferred work ---- */

bool receiver_is_this_thread(void)
{
	return this_receiver != NULL;
}

void *receiver_defer(void (*run)(void *state))
{
	struct receiver *r = this_receiver;

	if (!r || r->n_deferred == ARRAY_SIZE(r->deferred))
		return NULL;
	r->deferred[r->n_deferred].run = run;
	return r->deferred[r->n_deferred++].state;
}

bool receiver_defer_task(struct task *t, task_fn run)
{
	if (!this_receiver)
		return false;
	t->run = run;
	list_push_back(&this_receiver->deferred_tasks, &t->link);
	return true;
}

void receivers_flush(struct receivers *all)
{
	assert(!this_receiver);
	for (unsigned i = 0; i < all->n && all->state != RECEIVERS_OFF; i++) {
		mutex_lock(&all->at[i].busy);
		mutex_unlock(&all->at[i].busy);
	}
}

void receivers_post(struct receivers *all, struct task *t, task_fn run)
{
	if (!this_receiver) {
		loop_post(all->first, t, run);
		return;
	}
	t->run = run;
	list_push_back(&this_receiver->posted, &t->link);
}

static void tasks_run(struct list *tasks)
{
	struct list *link;
	struct task *t;

	while ((link = list_pop_front(tasks))) {
		t = list_entry(link, struct task, link);
		t->run(t);
	}
}

/* ---- a receiver ---- */

/* Returns 0 if the kernel may have more requests, or else -errno. */
static int receiver_read(struct receiver *r)
{
	const struct receivers *all = r->all;
	struct fuse_in_header *head;

	assert(!r->n_requests);
	for (unsigned i = 0; i < BATCH; i++) {
		head = all->ops->read(all->owner, r->index);
		if (!head)
			return -errno;
		r->requests[r->n_requests++] = head;
		if (head->len > SHORT_REQUEST)
			break;
		r->requests[i] = memcpy(r->copies[i], head, head->len);
	}
	return 0;
}

/* Inside the loop.  After a recall, the rest is left for receivers_stop(). */
static void receiver_handle(struct receiver *r)
{
	struct receivers *all = r->all;
	unsigned done = 0;

	tasks_run(&r->posted);
	while (done < r->n_requests && all->state == RECEIVERS_ON)
		if (all->ops->needs_order(all->owner, r->requests[done]))
			receivers_recall(all);
		else
			all->ops->handle(all->owner, r->requests[done++]);
	r->n_requests -= done;
	for (unsigned i = 0; i < r->n_requests; i++)
		r->requests[i] = r->requests[done + i];
	metric_add(METRIC_fuse_threaded, done);
}

static uint64_t thread_cpu_us(void)
{
	struct timespec t;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

/* `busy` is held before and after.  If reading has `failed`, the first loop
 * will get the same error. */
static void receiver_serve(struct receiver *r, bool failed)
{
	const bool timed = ++r->batches % TIMED_EVERY == 0;
	uint64_t began_us;

	mutex_unlock(&r->busy);
	loop_uv_enter(r->all->first);
	began_us = timed ? thread_cpu_us() : 0;
	receiver_handle(r);
	if (failed)
		receivers_recall(r->all);
	mutex_lock(&r->busy); /* so that no flush misses the deferred calls */
	if (timed)
		metric_add(METRIC_fuse_lock_us,
			   TIMED_EVERY * (thread_cpu_us() - began_us));
	loop_uv_leave(r->all->first);

	for (unsigned i = 0; i < r->n_deferred; i++)
		r->deferred[i].run(r->deferred[i].state);
	r->n_deferred = 0;
	tasks_run(&r->deferred_tasks);
}

/* Serves requests until there are none, as an edge-triggered event demands. */
static void receiver_drain(struct receiver *r)
{
	int rv = 0;

	mutex_lock(&r->busy);
	while (r->all->state == RECEIVERS_ON &&
	       (!rv || !list_empty(&r->posted))) {
		rv = receiver_read(r);
		if (rv != -EAGAIN || r->n_requests || !list_empty(&r->posted))
			receiver_serve(r, rv && rv != -EAGAIN);
	}
	mutex_unlock(&r->busy);
}

static void receiver_main(struct task *t)
{
	struct receiver *r = container_of(t, struct receiver, task);
	struct epoll_event event;

	this_receiver = r;
	while (r->index < r->all->wanted)
		if (epoll_wait(r->all->epoll, &event, 1, -1) > 0)
			receiver_drain(r);
	r->running = false;
}

/* ---- starting and recalling ---- */

/* Runs as many receivers as the load calls for.  Returns false if that is none.
 * Receiver 0 never ends, so there always is one to take an event. */
static bool receivers_adapt(struct receivers *all)
{
	const unsigned wanted = loop_pool_wanted(all->pool);
	struct loop *loop;

	if (!wanted)
		return false;
	all->wanted = wanted;
	for (unsigned i = 0; i < wanted; i++) {
		loop = loop_pool_at(all->pool, i);
		if (!loop)
			return i > 0;
		if (!atomic_exchange(&all->at[i].running, true))
			loop_post(loop, &all->at[i].task, receiver_main);
	}
	return true;
}

static void receivers_on_timer(struct timer *t)
{
	struct receivers *all = container_of(t, struct receivers, timer);

	if (all->state == RECEIVERS_ON && receivers_adapt(all))
		loop_timer_start(all->first, t, LOAD_CHECK_MS,
				 receivers_on_timer);
	else
		receivers_stop(all);
}

bool receivers_try_start(struct receivers *all)
{
	struct epoll_event event = { .events = EPOLLIN | EPOLLET };

	assert(all->state == RECEIVERS_OFF);
	if (all->epoll < 0 || loop_now_ms(all->first) < all->paused_until_ms ||
	    !receivers_adapt(all))
		return false;
	all->state = RECEIVERS_ON;
	loop_uv_share(all->first, true);
	if (all->mode == RECEIVERS_BY_LOAD)
		loop_timer_start(all->first, &all->timer, LOAD_CHECK_MS,
				 receivers_on_timer);
	if (epoll_ctl(all->epoll, EPOLL_CTL_ADD, all->device, &event))
		receivers_recall(all);
	return true;
}

bool receivers_are_active(const struct receivers *all)
{
	return all->state != RECEIVERS_OFF;
}

void receivers_recall(struct receivers *all)
{
	if (all->mode != RECEIVERS_EAGER)
		all->paused_until_ms = loop_now_ms(all->first) + PAUSE_MS;
	if (all->state != RECEIVERS_ON)
		return;
	all->state = RECEIVERS_RECALLED;
	loop_timer_stop(&all->timer);
	loop_timer_start(all->first, &all->timer, 0, receivers_on_timer);
}

static int by_unique(const void *a, const void *b)
{
	const struct fuse_in_header *const *p = a, *const *q = b;
	const uint64_t x = (*p)->unique & ~UNIQUE_RESENT,
		       y = (*q)->unique & ~UNIQUE_RESENT;

	return (x > y) - (x < y);
}

/* A receiver that waits for the loop stays there until the next start, and then
 * finds its batch empty. */
void receivers_stop(struct receivers *all)
{
	struct fuse_in_header *left[RECEIVERS_MAX * BATCH];
	struct list posted;
	size_t n = 0;

	assert(!this_receiver);
	if (all->state == RECEIVERS_OFF)
		return;
	all->state = RECEIVERS_RECALLED;
	loop_timer_stop(&all->timer);
	(void)epoll_ctl(all->epoll, EPOLL_CTL_DEL, all->device, NULL);
	for (struct receiver *r = all->at; r < all->at + all->n; r++) {
		mutex_lock(&r->busy);
		while (r->n_requests)
			left[n++] = r->requests[--r->n_requests];
		list_take(&posted, &r->posted);
		mutex_unlock(&r->busy);
		tasks_run(&posted);
	}
	qsort(left, n, sizeof(struct fuse_in_header *), by_unique);
	for (size_t i = 0; i < n; i++)
		all->ops->handle(all->owner, left[i]);
	all->state = RECEIVERS_OFF;
	loop_uv_share(all->first, false);
	all->ops->recalled(all->owner);
}
