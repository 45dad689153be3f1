/*
 * Implements pacer.h.
 *
 * Connections between masters go first, then handshakes that have started.  The
 * event loop spends about 1 ms of each iteration on them, and a server with a
 * backlog moves them to up to four threads.
 */

#include "rpc/pacer.h"

#include <assert.h>
#include <sched.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/threads/workpool.h"

#define SLICE_US 1000 /* of each loop iteration, plus at most one step */

/* Threads start when this many steps are waiting. */
#define THREADS_FROM_BACKLOG 32
#define THREADS_MAX          4
/* The rest stays in our queues, where a more urgent step can overtake it. */
#define JOBS_PER_THREAD 4

struct pacer {
	struct loop *loop;
	struct list queues[PACER_PRIORITIES];
	unsigned queued;
	struct timer timer;

	bool may_start_threads;
	struct workpool *threads; /* or NULL */
	unsigned n_threads, on_threads;
};

static void pacer_run(struct timer *t);

struct pacer *pacer_new(struct loop *loop)
{
	struct pacer *p = mem_alloc(sizeof(*p));

	p->loop = loop;
	for (int i = 0; i < PACER_PRIORITIES; i++)
		list_init(&p->queues[i]);
	list_init(&p->timer.link);
	return p;
}

void pacer_allow_threads(struct pacer *p)
{
	p->may_start_threads = true;
}

void pacer_stop_threads(struct pacer *p)
{
	if (p->threads)
		workpool_close(p->threads);
	p->threads = NULL;
	p->may_start_threads = false;
}

void pacer_free(struct pacer *p)
{
	assert(!p->queued && !p->on_threads && !p->threads);
	loop_timer_stop(&p->timer);
	free(p);
}

static bool pacer_is_saturated(const struct pacer *p)
{
	return p->threads && p->on_threads >= p->n_threads * JOBS_PER_THREAD;
}

static void pacer_schedule(struct pacer *p)
{
	if (p->queued && !pacer_is_saturated(p) && list_empty(&p->timer.link))
		loop_timer_start(p->loop, &p->timer, 0, pacer_run);
}

void pacer_submit(struct pacer *p, struct pacer_job *job,
		  enum pacer_priority priority)
{
	assert(!job->queued);
	job->pacer = p;
	job->queued = true;
	list_push_back(&p->queues[priority], &job->link);
	p->queued++;
	pacer_schedule(p);
}

bool pacer_cancel(struct pacer_job *job)
{
	if (!job->queued)
		return false;
	job->queued = false;
	job->pacer->queued--;
	list_remove(&job->link);
	return true;
}

static struct pacer_job *pacer_take(struct pacer *p)
{
	struct list *queue = p->queues;
	struct pacer_job *job;

	while (list_empty(queue))
		queue++;
	job = list_entry(queue->next, struct pacer_job, link);
	pacer_cancel(job);
	return job;
}

/* Leaves one processor to the loop.  Without threads the loop goes on alone. */
static void pacer_start_threads(struct pacer *p)
{
	cpu_set_t cpus;
	int n = THREADS_MAX;

	p->may_start_threads = false;
	if (!sched_getaffinity(0, sizeof(cpus), &cpus) && CPU_COUNT(&cpus) <= n)
		n = CPU_COUNT(&cpus) - 1;
	if (n < 1 || workpool_new(&p->threads, "tls", (unsigned)n))
		return;
	p->n_threads = (unsigned)n;
	workpool_set_background(p->threads);
}

static ssize_t pacer_work(struct task *t)
{
	struct pacer_job *job = container_of(t, struct pacer_job, task);

	return job->work(job);
}

static void pacer_on_worked(struct task *t)
{
	struct pacer_job *job = container_of(t, struct pacer_job, task);
	struct pacer *p = job->pacer;

	p->on_threads--;
	job->done(job, (int)t->status);
	pacer_schedule(p);
}

static void pacer_run(struct timer *t)
{
	struct pacer *p = container_of(t, struct pacer, timer);
	const uint64_t end_us = loop_clock_us(p->loop) + SLICE_US;
	struct pacer_job *job;

	if (p->may_start_threads && p->queued >= THREADS_FROM_BACKLOG)
		pacer_start_threads(p);
	while (p->queued && !pacer_is_saturated(p)) {
		job = pacer_take(p);
		if (p->threads && !job->on_loop) {
			p->on_threads++;
			workpool_submit(p->threads, p->loop, &job->task,
					pacer_work, pacer_on_worked);
			continue;
		}
		job->done(job, job->work(job));
		if (loop_clock_us(p->loop) >= end_us)
			break;
	}
	pacer_schedule(p);
}
