#include "runtime/threads/workpool.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/amount.h"
#include "runtime/system/clock.h"
#include "runtime/threads/background.h"
#include "runtime/threads/workpool_elastic.h"
#include "runtime/threads/workpool_growing.h"

enum { HELPERS_MAX = 128 }; /* for all batches of a pool */

/* The threads that elastic pools have beyond their usual number. */
static _Atomic unsigned spare_taken;

/* One call of workpool_for_each().  The pool's mutex protects it. */
struct batch {
	struct list link;
	void (*fn)(void *arg, size_t i);
	void *arg;
	size_t n, begun, ended;
	pthread_cond_t done;
};

/*
 * A thread that waits for work.  Whoever takes it off the list posts `wake`.
 *
 * A shared condition variable would wake the thread with the coldest CPU cache.
 * In glibc, signalling one can also block until an earlier waiter has run.
 */
struct idler {
	struct list link;
	sem_t wake;
};

struct workpool {
	struct mutex mutex;

	/* Protected by mutex. */
	struct list idlers; /* the most recent one first */
	struct list queued;
	struct list background; /* runs when `queued` is empty */
	unsigned overtaken;     /* of the first in `background` */
	bool closing;
	unsigned n_tasks; /* queued or running */
	unsigned n_threads;
	struct list batches; /* that have items to begin; they take turns */
	unsigned n_helping;
	uint64_t needed_ms; /* when most of the threads last had work */

	_Atomic bool is_wide;
	struct workpool_elastic o; /* Other pools have only `usual`. */
	char name[9];
	pthread_t threads[];
};

static struct list *pool_take_locked(struct workpool *pool)
{
	if (!list_empty(&pool->queued))
		return list_pop_front(&pool->queued);
	pool->overtaken = 0;
	return list_pop_front(&pool->background);
}

/* Background work that has been overtaken too often becomes ordinary work. */
static void pool_overtake_locked(struct workpool *pool)
{
	struct list *link;

	if (!list_empty(&pool->background) &&
	    pool->overtaken++ < BACKGROUND_OVERTAKEN_MAX)
		return;
	while ((link = list_pop_front(&pool->background)))
		list_push_back(&pool->queued, link);
	pool->overtaken = 0;
}

/* Returns whether it was woken.  A step of the wall clock only changes when an
 * unneeded thread ends. */
static bool idler_wait_for(struct idler *self, uint64_t ms)
{
	const uint64_t ns = clock_read_ns(CLOCK_REALTIME) + ms * 1000000;
	const struct timespec until = { (time_t)(ns / 1000000000),
					(long)(ns % 1000000000) };

	return sem_timedwait(&self->wake, &until) == 0;
}

/* Waits for a change.  Returns false instead if this thread should end. */
static bool pool_wait_locked(struct workpool *pool)
{
	const bool may_end = pool->o.idle_ms && pool->n_threads > 1;
	const uint64_t left_ms =
		excess(pool->needed_ms + pool->o.idle_ms, clock_now_ms());
	struct idler self;
	bool woken;

	if (may_end && !left_ms)
		return false;
	lock_must(sem_init(&self.wake, 0, 0));
	list_push_front(&pool->idlers, &self.link);
	mutex_unlock(&pool->mutex);
	woken = may_end ? idler_wait_for(&self, left_ms)
			: sem_wait(&self.wake) == 0;
	mutex_lock(&pool->mutex);
	/* If it is off the list, a post is under way, which needs no lock. */
	while (!woken && list_empty(&self.link))
		woken = sem_wait(&self.wake) == 0;
	list_remove(&self.link);
	lock_must(sem_destroy(&self.wake));
	return true;
}

/* Unlocks first, since the thread that wakes up needs the lock at once. */
static void pool_unlock_and_wake(struct workpool *pool)
{
	struct list *link = list_pop_front(&pool->idlers);

	mutex_unlock(&pool->mutex);
	if (link)
		lock_must(
			sem_post(&list_entry(link, struct idler, link)->wake));
}

static void pool_leave_locked(struct workpool *pool)
{
	unsigned i = 0;

	while (!pthread_equal(pool->threads[i], pthread_self()))
		i++;
	assert(i < pool->n_threads && pool->n_threads > 1);
	spare_taken -= pool->n_threads > pool->o.usual;
	pool->threads[i] = pool->threads[--pool->n_threads];
	lock_must(pthread_detach(pthread_self()));
}

/* Runs the next item, and unlocks the pool meanwhile. */
static void batch_step_locked(struct workpool *pool, struct batch *b)
{
	const size_t i = b->begun++;

	assert(i < b->n);
	list_remove(&b->link);
	if (b->begun < b->n)
		list_push_back(&pool->batches, &b->link);
	mutex_unlock(&pool->mutex);
	b->fn(b->arg, i);
	mutex_lock(&pool->mutex);
	if (++b->ended == b->n)
		pthread_cond_signal(&b->done);
}

static bool pool_help_locked(struct workpool *pool)
{
	if (list_empty(&pool->batches) || pool->n_helping == HELPERS_MAX)
		return false;
	pool->n_helping++;
	batch_step_locked(pool,
			  list_entry(pool->batches.next, struct batch, link));
	pool->n_helping--;
	return true;
}

static void *pool_main(void *arg)
{
	struct workpool *pool = arg;
	task_work_fn work;
	struct list *link;
	struct task *t;

	mutex_lock(&pool->mutex);
	while (!pool->closing) {
		link = pool_take_locked(pool);
		if (!link) {
			if (pool_help_locked(pool) || pool_wait_locked(pool))
				continue;
			pool_leave_locked(pool);
			break;
		}
		t = list_entry(link, struct task, link);
		work = t->work;
		t->work = NULL;
		mutex_unlock(&pool->mutex);
		t->status = work(t);
		loop_post(t->loop, t, t->run);
		mutex_lock(&pool->mutex);
		pool->n_tasks--;
	}
	mutex_unlock(&pool->mutex);
	return NULL;
}

static int pool_add_thread(struct workpool *pool)
{
	pthread_t *thread = &pool->threads[pool->n_threads];
	const int rv = pthread_create(thread, NULL, pool_main, pool);
	char name[16];

	if (rv)
		return -rv;
	snprintf(name, sizeof(name), "%s/%u", pool->name,
		 pool->n_threads++ % 1000);
	pthread_setname_np(*thread, name);
	spare_taken += pool->n_threads > pool->o.usual;
	return 0;
}

/* Starts one thread if the tasks and `helpers` need it, and returns whether it
 * did.  If none can be started, the work waits for one of the others. */
static bool pool_grow_locked(struct workpool *pool, size_t helpers)
{
	const size_t wanted = pool->n_tasks + helpers;
	const unsigned n = pool->n_threads;

	if (pool->o.idle_ms && 2 * wanted >= n)
		pool->needed_ms = clock_now_ms();
	if (wanted <= n || pool->closing)
		return false;
	if (n >= pool->o.usual &&
	    (!pool->is_wide ||
	     n - pool->o.usual + spare_taken >= pool->o.spare))
		return false;
	return pool_add_thread(pool) == 0;
}

static int pool_new(struct workpool **out, const char *name, unsigned threads,
		    const struct workpool_elastic *o)
{
	struct workpool *pool = calloc(
		1, sizeof(*pool) + (o->usual + o->spare) * sizeof(pthread_t));
	int rv = 0;

	assert(threads <= o->usual && (threads || !o->usual));
	if (!pool)
		abort();
	mutex_init(&pool->mutex);
	list_init(&pool->idlers);
	list_init(&pool->queued);
	list_init(&pool->background);
	list_init(&pool->batches);
	snprintf(pool->name, sizeof(pool->name), "%.8s", name);
	pool->o = *o;
	mutex_lock(&pool->mutex);
	while (!rv && pool->n_threads < threads)
		rv = pool_add_thread(pool);
	mutex_unlock(&pool->mutex);
	if (rv)
		workpool_close(pool);
	else
		*out = pool;
	return rv;
}

int workpool_new(struct workpool **out, const char *name, unsigned threads)
{
	return workpool_new_growing(out, name, threads, threads);
}

int workpool_new_growing(struct workpool **out, const char *name,
			 unsigned threads, unsigned max_threads)
{
	return pool_new(out, name, threads,
			&(struct workpool_elastic){ .usual = max_threads });
}

int workpool_new_elastic(struct workpool **out, const char *name,
			 const struct workpool_elastic *o)
{
	assert(o->idle_ms);
	return pool_new(out, name, 1, o);
}

/* A loop that submits work must not wait for many threads to start. */
static void pool_yield_locked(struct workpool *pool)
{
	pool_unlock_and_wake(pool);
	mutex_lock(&pool->mutex);
}

void workpool_widen(struct workpool *pool)
{
	mutex_lock(&pool->mutex);
	pool->is_wide = pool->o.idle_ms != 0;
	while (pool_grow_locked(pool, pool->n_helping))
		pool_yield_locked(pool);
	mutex_unlock(&pool->mutex);
}

bool workpool_is_wide(const struct workpool *pool)
{
	return pool->is_wide;
}

void workpool_for_each(struct workpool *pool, size_t n,
		       void (*fn)(void *arg, size_t i), void *arg)
{
	struct batch b = { .fn = fn, .arg = arg, .n = n };
	size_t helpers;

	if (!pool->is_wide || n < 2) {
		for (size_t i = 0; i < n; i++)
			fn(arg, i);
		return;
	}
	lock_must(pthread_cond_init(&b.done, NULL));
	mutex_lock(&pool->mutex);
	list_push_back(&pool->batches, &b.link);
	helpers = least(pool->n_helping + n - 1, HELPERS_MAX);
	for (size_t i = pool->n_helping; i < helpers && b.begun < n; i++) {
		pool_grow_locked(pool, helpers);
		pool_yield_locked(pool);
	}
	while (b.begun < n)
		batch_step_locked(pool, &b);
	while (b.ended < n)
		pthread_cond_wait(&b.done, &pool->mutex.os);
	mutex_unlock(&pool->mutex);
	pthread_cond_destroy(&b.done);
}

void workpool_set_background(struct workpool *pool)
{
	const struct sched_param none = { 0 };
	unsigned i;

	/* Where this is not allowed, they work as before. */
	for (i = 0; i < pool->n_threads; i++)
		(void)pthread_setschedparam(pool->threads[i], SCHED_BATCH,
					    &none);
}

static void pool_submit(struct workpool *pool, struct list *queue,
			struct loop *loop, struct task *t, task_work_fn work,
			task_fn done)
{
	*t = (struct task){ .run = done, .loop = loop, .status = -ECANCELED };
	if (pool->o.usual == 0) {
		t->status = work(t);
		loop_post(loop, t, done);
		return;
	}
	mutex_lock(&pool->mutex);
	t->work = work;
	if (queue == &pool->queued)
		pool_overtake_locked(pool);
	list_push_back(queue, &t->link);
	pool->n_tasks++;
	pool_grow_locked(pool, pool->n_helping);
	pool_unlock_and_wake(pool);
}

void workpool_submit(struct workpool *pool, struct loop *loop, struct task *t,
		     task_work_fn work, task_fn done)
{
	pool_submit(pool, &pool->queued, loop, t, work, done);
}

void workpool_submit_background(struct workpool *pool, struct loop *loop,
				struct task *t, task_work_fn work, task_fn done)
{
	pool_submit(pool, &pool->background, loop, t, work, done);
}

void workpool_cancel(struct workpool *pool, struct task *t)
{
	bool queued;

	mutex_lock(&pool->mutex);
	queued = t->work != NULL;
	if (queued)
		list_remove(&t->link);
	pool->n_tasks -= queued;
	t->work = NULL;
	mutex_unlock(&pool->mutex);
	if (queued)
		loop_post(t->loop, t, t->run);
}

void workpool_close(struct workpool *pool)
{
	struct list *link;
	struct task *t;
	unsigned i;

	mutex_lock(&pool->mutex);
	pool->closing = true;
	while (!list_empty(&pool->idlers))
		pool_yield_locked(pool);
	mutex_unlock(&pool->mutex);
	for (i = 0; i < pool->n_threads; i++)
		lock_must(pthread_join(pool->threads[i], NULL));
	spare_taken -= (unsigned)excess(pool->n_threads, pool->o.usual);
	while ((link = pool_take_locked(pool))) {
		t = list_entry(link, struct task, link);
		loop_post(t->loop, t, t->run);
	}
	mutex_close(&pool->mutex);
	free(pool);
}
