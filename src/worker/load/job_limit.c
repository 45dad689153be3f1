/* Implements job_limit.h: a rate limiter with a queue of waiting loads. */

#include "worker/load/job_limit.h"

#include <stdlib.h>

#include "base/mem.h"

/* The clock counts milliseconds, and a fast load fetches several files in
 * each. */
#define BURST_MS 10

struct job_limit *job_limit_get(struct job_limit **all, struct loop *loop,
				uint64_t job, uint64_t bandwidth)
{
	struct job_limit *p;

	for (p = *all; p && p->job != job; p = p->next)
		;
	if (!p) {
		p = mem_alloc(sizeof(*p));
		p->loop = loop;
		p->job = job;
		p->limiter.burst_ms = BURST_MS;
		list_init(&p->waiting);
		list_init(&p->timer.link);
		p->next = *all;
		*all = p;
	}
	p->limiter.rate = bandwidth;
	p->users++;
	return p;
}

void job_limit_put(struct job_limit **all, struct job_limit *p)
{
	if (--p->users)
		return;
	while (*all != p)
		all = &(*all)->next;
	*all = p->next;
	loop_timer_stop(&p->timer);
	free(p);
}

static uint64_t delay_ms(const struct job_limit *p)
{
	return rate_limiter_delay_ms(&p->limiter, loop_now_ms(p->loop));
}

static void on_delay_over(struct timer *t);

static void start_timer(struct job_limit *p)
{
	loop_timer_stop(&p->timer);
	loop_timer_start(p->loop, &p->timer, delay_ms(p), on_delay_over);
}

/* Wakes the waiters in order, while the rate allows. */
static void on_delay_over(struct timer *t)
{
	struct job_limit *p = container_of(t, struct job_limit, timer);
	struct job_limit_wait *wait;
	struct list *l;
	bool last;

	while (!delay_ms(p) && (l = list_pop_front(&p->waiting))) {
		wait = container_of(l, struct job_limit_wait, link);
		last = list_empty(&p->waiting);
		wait->done(wait);
		/* The callback may have dropped the last reference and freed
		 * p. */
		if (last)
			return;
	}
	if (!list_empty(&p->waiting))
		start_timer(p);
}

bool job_limit_ready(struct job_limit *p, struct job_limit_wait *wait)
{
	const bool first = list_empty(&p->waiting);

	if (first && !delay_ms(p))
		return true;
	list_push_back(&p->waiting, &wait->link);
	if (first)
		start_timer(p);
	return false;
}

void job_limit_charge(struct job_limit *p, uint64_t bytes)
{
	rate_limiter_charge(&p->limiter, loop_now_ms(p->loop), bytes);
}
