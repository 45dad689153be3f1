#include "runtime/threads/workpool.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "runtime/threads/background.h"
#include "runtime/threads/workpool_growing.h"

struct workpool {
	struct mutex mutex;
	pthread_cond_t changed;

	/* Protected by mutex. */
	struct list queued;
	struct list background; /* runs when `queued` is empty */
	unsigned overtaken;     /* of the first in `background` */
	bool closing;
	unsigned n_tasks; /* queued or running */
	unsigned n_threads;

	char name[9];
	unsigned max_threads;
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
			pthread_cond_wait(&pool->changed, &pool->mutex.os);
			continue;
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
	return 0;
}

int workpool_new(struct workpool **out, const char *name, unsigned threads)
{
	return workpool_new_growing(out, name, threads, threads);
}

int workpool_new_growing(struct workpool **out, const char *name,
			 unsigned threads, unsigned max_threads)
{
	struct workpool *pool = calloc(
		1, sizeof(*pool) + max_threads * sizeof(pool->threads[0]));
	int rv;

	assert(threads <= max_threads && (threads || !max_threads));
	if (!pool)
		abort();
	mutex_init(&pool->mutex);
	lock_must(pthread_cond_init(&pool->changed, NULL));
	list_init(&pool->queued);
	list_init(&pool->background);
	snprintf(pool->name, sizeof(pool->name), "%.8s", name);
	pool->max_threads = max_threads;
	while (pool->n_threads < threads) {
		rv = pool_add_thread(pool);
		if (rv) {
			workpool_close(pool);
			return rv;
		}
	}
	*out = pool;
	return 0;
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
	if (pool->max_threads == 0) {
		t->status = work(t);
		loop_post(loop, t, done);
		return;
	}
	mutex_lock(&pool->mutex);
	t->work = work;
	if (queue == &pool->queued)
		pool_overtake_locked(pool);
	list_push_back(queue, &t->link);
	/* If no thread can be started, the task waits for one of the others. */
	if (++pool->n_tasks > pool->n_threads &&
	    pool->n_threads < pool->max_threads && !pool->closing)
		(void)pool_add_thread(pool);
	mutex_unlock(&pool->mutex);
	/* Unlocked: who wakes up needs the lock at once. */
	pthread_cond_signal(&pool->changed);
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
	pthread_cond_broadcast(&pool->changed);
	mutex_unlock(&pool->mutex);
	for (i = 0; i < pool->n_threads; i++)
		lock_must(pthread_join(pool->threads[i], NULL));
	while ((link = pool_take_locked(pool))) {
		t = list_entry(link, struct task, link);
		loop_post(t->loop, t, t->run);
	}
	pthread_cond_destroy(&pool->changed);
	mutex_close(&pool->mutex);
	free(pool);
}
