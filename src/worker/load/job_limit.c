#include "worker/load/job_limit.h"

#include <stdlib.h>

#include "base/mem.h"

/* The clock counts milliseconds, and a fast load fetches several files in
 * each. */
#define BURST_MS 10

struct pace *pace_get(struct pace **all, struct loop *loop, uint64_t job,
		      uint64_t bandwidth)
{
	struct pace *p;

	for (p = *all; p && p->job != job; p = p->next)
		;
	if (!p) {
		p = mem_alloc(sizeof(*p));
		p->loop = loop;
		p->job = job;
		p->limiter.burst_ms = BURST_MS;
		list_init(&p->waiting);
		list_init(&p->turn.link);
		p->next = *all;
		*all = p;
	}
	p->limiter.rate = bandwidth;
	p->users++;
	return p;
}

void pace_put(struct pace **all, struct pace *p)
{
	if (--p->users)
		return;
	while (*all != p)
		all = &(*all)->next;
	*all = p->next;
	loop_timer_stop(&p->turn);
	free(p);
}

static uint64_t delay_ms(const struct pace *p)
{
	return rate_limiter_delay_ms(&p->limiter, loop_now_ms(p->loop));
}

static void on_turn(struct timer *t);

static void start_timer(struct pace *p)
{
	loop_timer_stop(&p->turn);
	loop_timer_start(p->loop, &p->turn, delay_ms(p), on_turn);
}

/* One after the other, as long as nothing is owed. */
static void on_turn(struct timer *t)
{
	struct pace *p = container_of(t, struct pace, turn);
	struct pace_wait *wait;
	struct list *l;
	bool last;

	while (!delay_ms(p) && (l = list_pop_front(&p->waiting))) {
		wait = container_of(l, struct pace_wait, link);
		last = list_empty(&p->waiting);
		wait->done(wait);
		if (last) /* he may have left, and the pace with him */
			return;
	}
	if (!list_empty(&p->waiting))
		start_timer(p);
}

bool pace_ready(struct pace *p, struct pace_wait *wait)
{
	const bool first = list_empty(&p->waiting);

	if (first && !delay_ms(p))
		return true;
	list_push_back(&p->waiting, &wait->link);
	if (first)
		start_timer(p);
	return false;
}

void pace_fetched(struct pace *p, uint64_t bytes)
{
	rate_limiter_charge(&p->limiter, loop_now_ms(p->loop), bytes);
}
