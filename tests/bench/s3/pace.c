#include "pace.h"

#include <assert.h>
#include <math.h>

#include "objects.h"

enum {
	/* A body moves in steps.  A shared link has small ones, because each
	 * step keeps the share that it had at its start. */
	STEP = 256 << 10,
	LINK_STEP = 64 << 10,
	/* A late connection may catch up by this many steps.  So the server's
	 * own delays cost nothing, and a client that pauses saves up little. */
	CATCH_UP = 4,
	MILLION = 1000000,
};

static struct pace **heap; /* a binary heap, ordered by due_ns */
static size_t queued, capacity;
static uint64_t on_link;

static uint64_t random_up_to(uint64_t most)
{
	static uint64_t state;

	return bench_mix(state++) % (most + 1);
}

/* Above 0, and at most 1. */
static double random_share(void)
{
	return (double)(random_up_to(MILLION - 1) + 1) / MILLION;
}

static uint64_t random_latency_us(uint64_t least_us, const struct model *m)
{
	const uint64_t us = least_us + random_up_to(m->latency_spread_us);
	double normal;

	if (m->other_ppm && random_up_to(MILLION - 1) < m->other_ppm)
		return m->other_us;
	if (!m->sigma_ppm)
		return us;
	normal = sqrt(-2 * log(random_share())); /* Box and Muller's method */
	normal *= cos(M_PI * random_share());
	return (uint64_t)((double)us *
			  exp(normal * (double)m->sigma_ppm / MILLION));
}

static void pace_push(struct pace *p)
{
	size_t at = queued++;

	if (queued > capacity) {
		capacity = 2 * queued;
		heap = must(
			reallocarray(heap, capacity, sizeof(struct pace *)));
	}
	for (; at && heap[(at - 1) / 2]->due_ns > p->due_ns; at = (at - 1) / 2)
		heap[at] = heap[(at - 1) / 2];
	heap[at] = p;
}

uint64_t pace_next_ns(void)
{
	return queued ? heap[0]->due_ns : 0;
}

struct pace *pace_pop(void)
{
	struct pace *first, *last;
	size_t at = 0;

	assert(queued);
	first = heap[0];
	last = heap[--queued];
	for (size_t child; (child = 2 * at + 1) < queued; at = child) {
		if (child + 1 < queued &&
		    heap[child + 1]->due_ns < heap[child]->due_ns)
			child++;
		if (heap[child]->due_ns >= last->due_ns)
			break;
		heap[at] = heap[child];
	}
	heap[at] = last;
	on_link -= first->on_link;
	first->on_link = false;
	return first;
}

void pace_begin(struct pace *p, const struct model *m)
{
	*p = (struct pace){
		.due_ns = bench_now_ns(),
		.rate = m->rate + random_up_to(m->rate_spread),
	};
}

bool pace_latency(struct pace *p, const struct control *c, size_t listed)
{
	static uint64_t responses;
	const struct model m = c->model;
	uint64_t us = random_latency_us(c->latency_us, &m) +
		      listed * m.listed_name_us;

	if (m.tail_every && ++responses % m.tail_every == 0)
		us += m.tail_us;
	p->granted = 0;
	p->due_ns = bench_now_ns() + us * 1000;
	if (us)
		pace_push(p);
	return us;
}

bool pace_bytes(struct pace *p, const struct model *m, uint64_t left)
{
	const uint64_t link = m->link, step = link ? LINK_STEP : STEP;
	uint64_t rate = p->rate, now, slack_ns;

	if (p->granted || !left)
		return false;
	if (link && (!rate || link / (on_link + 1) < rate))
		rate = link / (on_link + 1) + 1;
	if (!rate) {
		p->granted = left;
		return false;
	}
	now = bench_now_ns();
	slack_ns = CATCH_UP * step * 1000000000 / rate;
	if (p->due_ns + slack_ns < now)
		p->due_ns = now - slack_ns;
	p->granted = left < step ? left : step;
	p->due_ns += p->granted * 1000000000 / rate;
	p->on_link = true;
	on_link++;
	pace_push(p);
	return true;
}
