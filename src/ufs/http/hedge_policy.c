/*
 * Implements hedge_policy.h.
 *
 * A request is alone in being slow if one that was sent later has succeeded in
 * time.  Without such proof, everything counts as slow if several requests lag,
 * and as slow as the last success if that was overdue.  A program that sends
 * one request at a time gives no proof either way, so one such hedge may be
 * running.
 */
#include "ufs/http/hedge_policy.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
	FACTOR = 3,
	SMALL_BYTES = 64 << 10,
	/* A download without samples gets this long for each of those pieces,
	 * including the one that it waits for. */
	UNKNOWN_MS = 2000,
	UNKNOWN_BYTES = 256 << 10,
	COST = 50, /* requests that pay for one hedge */
	FREE_HEDGES = 4,
	SAVED_HEDGES = 32,
	RUNNING_MAX = 8, /* Each holds a copy of its response. */
	LAGGING_MAX = 2,
	QUIET_MS = 5000, /* after a refusal */
};

/* The size of a page is not known before it comes. */
static unsigned size_class(const struct hedge_request *r)
{
	unsigned i = 0;

	while (r->kind != HEDGE_LISTING && i < HEDGE_SIZES - 1 &&
	       r->size > (uint64_t)SMALL_BYTES << 2 * i)
		i++;
	return i;
}

static int compare_ms(const void *left, const void *right)
{
	const uint32_t a = *(const uint32_t *)left,
		       b = *(const uint32_t *)right;

	return (a > b) - (a < b);
}

static uint64_t samples_limit_ms(const struct hedge_samples *s)
{
	uint32_t sorted[HEDGE_SAMPLES];

	if (!s->n)
		return 0;
	memcpy(sorted, s->ms, sizeof(sorted));
	qsort(sorted, s->n, sizeof(*sorted), compare_ms);
	return MAX((uint64_t)FACTOR * sorted[(s->n - 1) * 9 / 10],
		   HEDGE_AFTER_MS);
}

uint64_t hedge_policy_limit_ms(const struct hedge_policy *p,
			       const struct hedge_request *r)
{
	uint64_t ms = samples_limit_ms(&p->samples[r->kind][size_class(r)]);

	if (ms)
		return ms;
	/* Socket buffers hide how far an upload has come. */
	if (r->kind == HEDGE_PART)
		return UINT64_MAX;
	ms = MAX(samples_limit_ms(&p->samples[HEDGE_READ][0]),
		 samples_limit_ms(&p->samples[HEDGE_LISTING][0]));
	return MAX(ms, UNKNOWN_MS) * (1 + r->received / UNKNOWN_BYTES);
}

/* Whether the request has taken this part of its limit.  Most have no need for
 * the samples. */
static bool has_taken(const struct hedge_policy *p,
		      const struct hedge_request *r, uint64_t now_ms,
		      unsigned part)
{
	return now_ms >= r->sent_ms + HEDGE_AFTER_MS / part &&
	       now_ms - r->sent_ms >= hedge_policy_limit_ms(p, r) / part;
}

static bool is_overtaken(const struct hedge_policy *p,
			 const struct hedge_request *r)
{
	return p->timely_sent_ms > r->sent_ms;
}

bool hedge_policy_is_lagging(const struct hedge_policy *p,
			     const struct hedge_request *r, uint64_t now_ms)
{
	return !is_overtaken(p, r) && has_taken(p, r, now_ms, 2);
}

bool hedge_policy_begin_hedge(struct hedge_policy *p,
			      const struct hedge_request *r, uint64_t now_ms,
			      unsigned lagging)
{
	if (now_ms < p->quiet_until_ms || lagging > LAGGING_MAX ||
	    now_ms < r->sent_ms + FACTOR * p->overdue_ms ||
	    p->credit - COST < -FREE_HEDGES * COST ||
	    p->running >= (is_overtaken(p, r) ? RUNNING_MAX : 1) ||
	    !has_taken(p, r, now_ms, 1))
		return false;
	p->credit -= COST;
	p->running++;
	return true;
}

void hedge_policy_end_hedge(struct hedge_policy *p)
{
	assert(p->running);
	p->running--;
}

void hedge_policy_note_success(struct hedge_policy *p,
			       const struct hedge_request *r, uint64_t now_ms)
{
	struct hedge_samples *s = &p->samples[r->kind][size_class(r)];
	const uint64_t ms = now_ms > r->sent_ms ? now_ms - r->sent_ms : 0;

	p->overdue_ms = has_taken(p, r, now_ms, 1) ? ms : 0;
	if (!p->overdue_ms)
		p->timely_sent_ms = MAX(p->timely_sent_ms, r->sent_ms);
	p->credit = MIN(p->credit + 1, SAVED_HEDGES * COST);
	s->ms[s->next] = (uint32_t)MIN(ms, UINT32_MAX);
	s->next = (s->next + 1) % HEDGE_SAMPLES;
	s->n = MIN(s->n + 1, HEDGE_SAMPLES);
}

void hedge_policy_note_refusal(struct hedge_policy *p, uint64_t now_ms)
{
	p->quiet_until_ms = now_ms + QUIET_MS;
}
