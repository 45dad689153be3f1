/* Measures how much time an event loop spends sending, and moves that work to
 * sender threads when the loop is busy. */

#include "rpc/senders.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/metrics.h"
#include "runtime/workpool.h"

#define WINDOW_MS 50 /* the interval over which the load is measured */

struct senders {
	struct loop *loop;
	unsigned max, busy_percent;
	bool closed;
	unsigned jobs; /* in progress on sender threads */

	/* All threads together have spent `spent_us` sending since `window_ms`.
	 */
	uint64_t window_ms, spent_us;
	bool busy; /* the result of the previous window */

	unsigned n;
	struct sender {
		struct workpool *thread;
		unsigned jobs;
	} at[];
};

struct senders *senders_new(struct loop *loop, unsigned max,
			    unsigned busy_percent)
{
	struct senders *s = mem_alloc(sizeof(*s) + max * sizeof(s->at[0]));

	s->loop = loop;
	s->max = max;
	s->busy_percent = busy_percent;
	return s;
}

void senders_close(struct senders *s)
{
	while (s->n)
		workpool_close(s->at[--s->n].thread);
	s->closed = true;
	if (!s->jobs)
		free(s);
}

static bool is_busy(struct senders *s)
{
	const uint64_t passed_ms = loop_now_ms(s->loop) - s->window_ms;

	if (passed_ms >= WINDOW_MS) {
		s->busy = s->spent_us >= passed_ms * 10 * s->busy_percent;
		s->window_ms += passed_ms;
		s->spent_us = 0;
	}
	return s->busy;
}

/* Chooses the first idle sender, so that few threads are active.  If none is
 * idle, starts a new one or takes the least loaded.  Returns false if there is
 * no thread and none can be started. */
static bool choose_sender(struct senders *s, unsigned *best)
{
	unsigned i;

	*best = 0;
	for (i = 1; i < s->n; i++)
		if (s->at[i].jobs < s->at[*best].jobs)
			*best = i;
	if (s->n < s->max && (!s->n || s->at[*best].jobs) &&
	    !workpool_new(&s->at[s->n].thread, "send", 1)) {
		/* It must not preempt the loop that gives it work. */
		workpool_set_background(s->at[s->n].thread);
		*best = s->n++;
		metric_set(METRIC_senders, s->n);
	}
	return s->n > 0;
}

/* Runs on the loop or on a sender thread. */
static ssize_t flush_work(struct task *t)
{
	struct send_job *job = container_of(t, struct send_job, task);
	const uint64_t begun_us = loop_clock_us(job->senders->loop);
	const int rv = send_queue_flush(job->queue);

	job->took_us = loop_clock_us(job->senders->loop) - begun_us;
	return rv;
}

static void on_flushed(struct task *t)
{
	struct send_job *job = container_of(t, struct send_job, task);
	struct senders *s = job->senders;

	s->spent_us += job->took_us;
	s->at[job->sender].jobs--;
	if (--s->jobs == 0 && s->closed)
		free(s);
	job->done(job, (int)t->status);
}

int senders_flush(struct senders *s, struct send_job *job, bool more)
{
	const unsigned costly = send_queue_costly(job->queue, 2);
	const bool alone = costly == 1 && !more && !s->jobs;
	int rv;

	if (!costly)
		return send_queue_flush(job->queue);
	job->senders = s;
	if (!is_busy(s) || alone || !choose_sender(s, &job->sender)) {
		rv = (int)flush_work(&job->task);
		s->spent_us += job->took_us;
		return rv;
	}
	s->jobs++;
	s->at[job->sender].jobs++;
	workpool_submit(s->at[job->sender].thread, s->loop, &job->task,
			flush_work, on_flushed);
	return -EINPROGRESS;
}
