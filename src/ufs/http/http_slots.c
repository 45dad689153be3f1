/*
 * Counts the HTTP requests in flight to a storage, and enforces the adaptive
 * concurrency limit.
 */
#include "ufs/http/http_slots.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/metrics.h"
#include "ufs/http/http_client.h"

#define LOG_MODULE "ufs"
#include "runtime/log.h"

enum {
	START_IN_FLIGHT = 64,
	LOG_EVERY_MS = 10000,
};

static bool adapts(const struct limit *l)
{
	return l->min < l->max;
}

void http_slots_init(struct http_slots *s, const struct http_config *c)
{
	unsigned max = c->max_in_flight;
	unsigned min = c->min_in_flight ? c->min_in_flight : max;

	*s = (struct http_slots){
		.first = c->first_in_flight ? c->first_in_flight : max,
		.name = mem_str(c->name ? c->name : ""),
	};
	limit_init(&s->limit, min,
		   min > START_IN_FLIGHT ? min : START_IN_FLIGHT, max);
	if (adapts(&s->limit))
		metric_add(METRIC_ufs_limit, s->limit.now);
}

void http_slots_close(struct http_slots *s)
{
	assert(s->taken == 0);
	if (adapts(&s->limit))
		metric_add(METRIC_ufs_limit, -(uint64_t)s->limit.now);
	free(s->name);
}

bool http_slots_take(struct http_slots *s, bool by_name)
{
	if (s->taken >= s->limit.now ||
	    (s->taken >= s->first && !s->answered && by_name))
		return false;
	s->taken++;
	return true;
}

static void report_lowered(struct http_slots *s, uint64_t now_ms,
			   enum limit_change why)
{
	metric_add(why == LIMIT_SLOW ? METRIC_ufs_lowered_slow
				     : METRIC_ufs_lowered_refused,
		   1);
	if (s->logged_ms && now_ms - s->logged_ms < LOG_EVERY_MS)
		return;
	s->logged_ms = now_ms;
	log_info("reducing concurrent requests to the storage",
		 "storage=%s reason=%s limit=%u", s->name,
		 why == LIMIT_SLOW ? "slow" : "refused", s->limit.now);
}

void http_slots_release(struct http_slots *s, uint64_t now_ms,
			const struct http_outcome *o)
{
	unsigned before = s->limit.now;
	enum limit_change change;

	s->taken--;
	s->answered |= o->answered;
	if (!adapts(&s->limit) || o->what == HTTP_INCONCLUSIVE)
		return;
	if (o->what == HTTP_REFUSED)
		change = limit_refused(&s->limit, now_ms, o->sent_ms);
	else if (o->what == HTTP_WRITTEN)
		change = limit_written(&s->limit, o->held);
	else
		change = limit_answered(&s->limit, now_ms, o->sent_ms,
					o->wait_us, o->held);
	if (change == LIMIT_SAME)
		return;
	metric_add(METRIC_ufs_limit, (uint64_t)s->limit.now - before);
	if (change != LIMIT_MORE)
		report_lowered(s, now_ms, change);
}
