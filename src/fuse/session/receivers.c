/*
 * Implements receivers.h.
 *
 * Each receiver is one long task on a loop of a pool.  All wait on the same
 * edge-triggered epoll instance, so a request wakes only one of them.
 *
 * A batch gets its number before it is read.  So all requests that precede one
 * of its own are in the batches that have a number when it is complete.  The
 * highest of those numbers is its *fence*.  A request that needs order is
 * *parked* until the batches up to its fence have passed through the loop.  The
 * receiver that ends the last of them handles it.
 *
 * Up to eight run, from 85 % of a core on, or always if fuse.loops is a number
 * above 1.  Changes, locks, and requests for files that were written or
 * followed here need order.  An invalidation waits for the replies that are
 * under way, and a delayed reply has a shorter TTL.  Each receiver reads into
 * the memory file, so a crash loses no request before Linux 6.9 either.
 */

#include "fuse/session/receivers.h"

#include <errno.h>
#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "base/mem.h"
#include "fuse/session/opcodes.h"
#include "runtime/loop/loop_pool.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"

enum {
	BATCH = 16,          /* requests */
	SHORT_REQUEST = 320, /* bytes; enough for any LOOKUP */
	PAUSE_MS = 50,       /* after a recall */
	LOAD_CHECK_MS = 100,
	PROGRESS =
		64, /* batches; no less than the first loop reads in a turn */
	TIMED_EVERY = 16, /* batches; see METRIC_fuse_lock_us */
};

#define NO_BATCH UINT64_MAX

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

	/* The number of the batch that it reads or holds, or NO_BATCH. */
	_Atomic uint64_t batch;
	uint64_t fence;
	bool lent; /* A parked request is in its read buffer. */
	sem_t returned;

	uint64_t copies[BATCH][SHORT_REQUEST / sizeof(uint64_t)];
	struct list deferred_tasks;
	unsigned n_deferred;
	struct deferred_call {
		void (*run)(void *state);
		uint64_t state[RECEIVER_STATE_MAX / sizeof(uint64_t)];
	} deferred[BATCH];
};

struct parked {
	struct list link;
	uint64_t batch, fence;
	struct fuse_in_header *head;
	struct receiver *lender; /* NULL if `head` is in `copy` */
	uint64_t copy[];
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
	_Atomic uint64_t last_batch;
	_Atomic uint64_t emptied_by; /* a recent batch that left no request */
	struct list parked;          /* in the kernel's order */
	atomic_uint n_parked;
	unsigned n;
	struct receiver at[];
};

static thread_local struct receiver *this_receiver;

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
	list_init(&all->parked);
	for (unsigned i = 0; i < all->n; i++) {
		all->at[i].all = all;
		all->at[i].index = i;
		all->at[i].batch = NO_BATCH;
		lock_must(sem_init(&all->at[i].returned, 0, 0));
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

static void receiver_run_deferred(struct receiver *r)
{
	for (unsigned i = 0; i < r->n_deferred; i++)
		r->deferred[i].run(r->deferred[i].state);
	r->n_deferred = 0;
}

void receivers_flush(struct receivers *all)
{
	if (this_receiver)
		receiver_run_deferred(this_receiver);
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

/* ---- the kernel's order ---- */

static struct parked *parked_at(struct list *link)
{
	return list_entry(link, struct parked, link);
}

static uint64_t request_position(const struct fuse_in_header *head)
{
	return head->unique & ~UNIQUE_RESENT;
}

/* If `lends`, the request is not copied, and `r` must wait for `returned`. */
static void receiver_park(struct receiver *r, struct fuse_in_header *head,
			  bool lends)
{
	struct list *parked = &r->all->parked, *next = parked;
	struct parked *p = mem_alloc(sizeof(*p) + (lends ? 0 : head->len));

	p->batch = r->batch;
	p->fence = r->fence;
	p->head = lends ? head : memcpy(p->copy, head, head->len);
	if (lends) {
		assert(!r->lent);
		r->lent = true;
		p->lender = r;
	}
	while (next->prev != parked &&
	       request_position(parked_at(next->prev)->head) >
		       request_position(head))
		next = next->prev;
	list_push_back(next, &p->link);
	r->all->n_parked++;
}

static bool receivers_have_passed(const struct receivers *all, uint64_t batch)
{
	for (unsigned i = 0; i < all->n; i++)
		if (all->at[i].batch <= batch)
			return false;
	return true;
}

/* Handles the parked requests whose turn has come, and returns their number. */
static unsigned receivers_unpark(struct receivers *all)
{
	struct parked *p;
	unsigned n = 0;

	while (all->n_parked &&
	       receivers_have_passed(all, parked_at(all->parked.next)->fence)) {
		p = parked_at(list_pop_front(&all->parked));
		all->n_parked--;
		all->ops->handle(all->owner, p->head, true);
		if (p->lender)
			lock_must(sem_post(&p->lender->returned));
		free(p);
		n++;
	}
	return n;
}

uint64_t receivers_position(const struct receivers *all)
{
	return all->last_batch;
}

bool receivers_keep_up(const struct receivers *all, uint64_t since)
{
	struct pollfd queue = { .fd = all->device, .events = POLLIN };

	if (all->state == RECEIVERS_OFF)
		return true;
	for (struct list *l = all->parked.next; l != &all->parked; l = l->next)
		if (parked_at(l)->batch <= since)
			return false;
	return receivers_have_passed(all, since) &&
	       (all->emptied_by > since || all->last_batch - since > PROGRESS ||
		poll(&queue, 1, 0) == 0);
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

/* As receiver_read(). */
static int receiver_read_batch(struct receiver *r)
{
	struct receivers *all = r->all;
	int rv;

	r->batch = ++all->last_batch;
	rv = receiver_read(r);
	r->fence = all->last_batch;
	if (rv == -EAGAIN)
		all->emptied_by = r->batch;
	if (!r->n_requests)
		r->batch = NO_BATCH;
	return rv;
}

/* Inside the loop. */
static void receiver_handle(struct receiver *r)
{
	struct receivers *all = r->all;
	struct fuse_in_header *head;
	unsigned done = 0;

	tasks_run(&r->posted);
	for (unsigned i = 0; i < r->n_requests; i++) {
		head = r->requests[i];
		if (all->ops->needs_order(all->owner, head)) {
			receiver_park(r, head, head->len > SHORT_REQUEST);
		} else {
			all->ops->handle(all->owner, head, false);
			done++;
		}
	}
	r->n_requests = 0;
	r->batch = NO_BATCH;
	metric_add(METRIC_fuse_threaded, done + receivers_unpark(all));
}

/* Waits until its read buffer is free.  `busy` is held before and after. */
static void receiver_await_buffer(struct receiver *r)
{
	mutex_unlock(&r->busy);
	while (sem_wait(&r->returned))
		assert(errno == EINTR);
	r->lent = false;
	mutex_lock(&r->busy);
}

/* `busy` is held before and after.  If reading has `failed`, the first loop
 * will get the same error. */
static void receiver_serve(struct receiver *r, bool failed)
{
	const bool timed = ++r->batches % TIMED_EVERY == 0;
	uint64_t began_us;

	mutex_unlock(&r->busy);
	loop_uv_enter(r->all->first);
	began_us = timed ? clock_thread_cpu_us() : 0;
	receiver_handle(r);
	if (failed)
		receivers_recall(r->all);
	mutex_lock(&r->busy); /* so that no flush misses the deferred calls */
	if (timed)
		metric_add(METRIC_fuse_lock_us,
			   TIMED_EVERY * (clock_thread_cpu_us() - began_us));
	loop_uv_leave(r->all->first);

	receiver_run_deferred(r);
	tasks_run(&r->deferred_tasks);
	if (r->lent)
		receiver_await_buffer(r);
}

/* Serves requests until there are none, as an edge-triggered event demands. */
static void receiver_drain(struct receiver *r)
{
	int rv = 0;

	mutex_lock(&r->busy);
	while (r->all->state == RECEIVERS_ON &&
	       (!rv || !list_empty(&r->posted))) {
		rv = receiver_read_batch(r);
		/* A parked request may have waited for an empty batch. */
		if (rv != -EAGAIN || r->n_requests || r->all->n_parked ||
		    !list_empty(&r->posted))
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
	all->paused_until_ms = loop_now_ms(all->first) + PAUSE_MS;
	if (all->state != RECEIVERS_ON)
		return;
	all->state = RECEIVERS_RECALLED;
	loop_timer_stop(&all->timer);
	loop_timer_start(all->first, &all->timer, 0, receivers_on_timer);
}

/* A receiver that waits for the loop stays there until the next start, and then
 * finds its batch empty. */
void receivers_stop(struct receivers *all)
{
	struct list posted;

	assert(!this_receiver);
	if (all->state == RECEIVERS_OFF)
		return;
	all->state = RECEIVERS_RECALLED;
	loop_timer_stop(&all->timer);
	(void)epoll_ctl(all->epoll, EPOLL_CTL_DEL, all->device, NULL);
	for (struct receiver *r = all->at; r < all->at + all->n; r++) {
		mutex_lock(&r->busy);
		for (unsigned i = 0; i < r->n_requests; i++)
			receiver_park(r, r->requests[i], false);
		r->n_requests = 0;
		r->batch = NO_BATCH;
		list_take(&posted, &r->posted);
		mutex_unlock(&r->busy);
		tasks_run(&posted);
	}
	(void)receivers_unpark(all);
	assert(!all->n_parked);
	all->state = RECEIVERS_OFF;
	loop_uv_share(all->first, false);
	all->ops->recalled(all->owner);
}
