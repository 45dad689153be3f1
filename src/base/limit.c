#include "base/limit.h"

#include <sys/param.h>

enum {
	WINDOW_MS = 30000,
	TARGET_US = 100000, /* of waiting at the storage, at least */
	SLOW_FLOOR = 32,
	SLOW_PART = 8,
	GROWTH = 16,
	REGROWTH = 4,
	ROUND_MIN = 32, /* responses */
	PROBE_MS = 60000,
	/* `lateness` rises by the weight of a late response, and falls by
	 * TIMELY for any other. */
	TIMELY = 7,
	WEIGHT_MAX = 128,
	LATENESS_QUEUE = 32,
	LATENESS_MAX = 512,
};

void limit_init(struct limit *l, unsigned min, unsigned first, unsigned max)
{
	*l = (struct limit){ .min = min < max ? min : max, .max = max };
	l->now = first < max ? first : max;
}

static enum limit_change lower(struct limit *l, uint64_t now_ms, unsigned to,
			       enum limit_change why)
{
	l->steady = true;
	l->credit = l->probed_from = 0;
	l->lowered_ms = now_ms;
	if (to < l->min)
		to = l->min;
	if (to >= l->now)
		return LIMIT_SAME;
	l->now = to;
	return why;
}

/* While a queue keeps the limit down, latencies include that queue.  Taking
 * them for the usual ones would let it grow with each window. */
static bool limit_may_forget(const struct limit *l, uint64_t now_ms)
{
	return now_ms - l->window_ms >= WINDOW_MS &&
	       (!l->has_queued || l->now <= MAX(SLOW_FLOOR, l->min));
}

/* The quickest responses of a burst arrive first, so a round grows with the
 * limit. */
static void limit_learn(struct limit *l, uint64_t now_ms, uint32_t wait_us)
{
	uint64_t mean_us;

	if (!l->round.responses)
		l->round.length = MAX(l->now / 2, ROUND_MIN);
	l->round.sum_us += wait_us;
	if (++l->round.responses < l->round.length)
		return;
	mean_us = l->round.sum_us / l->round.responses + 1;
	l->round = (struct limit_round){ 0 };
	if (!l->least_us || limit_may_forget(l, now_ms)) {
		l->before_us = l->least_us ? l->least_us : mean_us;
		l->least_us = mean_us;
		l->window_ms = now_ms;
	}
	l->least_us = MIN(l->least_us, mean_us);
}

/* Returns 0 for a response that is not late. */
static unsigned limit_weigh(const struct limit *l, uint32_t wait_us)
{
	const uint64_t usual_us = MIN(l->least_us, l->before_us);
	const uint64_t late_us = usual_us + MAX(usual_us / 4 * 3, TARGET_US);

	return usual_us ? (unsigned)MIN(wait_us / late_us, WEIGHT_MAX) : 0;
}

static void limit_note_lateness(struct limit *l, uint64_t now_ms,
				unsigned weight)
{
	if (weight)
		l->lateness = MIN(l->lateness + weight, LATENESS_MAX);
	else
		l->lateness -= MIN(l->lateness, TIMELY);
	if (l->lateness < LATENESS_QUEUE)
		l->timely_ms = now_ms;
}

static enum limit_change limit_raise(struct limit *l)
{
	if (l->now >= l->max) {
		l->has_queued = false;
		return LIMIT_SAME;
	}
	if (!l->steady)
		l->credit += l->now;
	else
		l->credit += 1 + l->now / (l->now < l->probed_from ? REGROWTH
								   : GROWTH);
	if (l->credit < l->now)
		return LIMIT_SAME;
	l->credit -= l->now;
	l->now++;
	return LIMIT_MORE;
}

/* Whether it was sent under the limit that there is now. */
static bool is_news(const struct limit *l, uint64_t sent_ms)
{
	return !l->steady || sent_ms > l->lowered_ms;
}

enum limit_change limit_answered(struct limit *l, uint64_t now_ms,
				 uint64_t sent_ms, uint32_t wait_us, bool held)
{
	const unsigned less = MAX(l->now - l->now / SLOW_PART, SLOW_FLOOR);
	enum limit_change change;
	const unsigned weight = limit_weigh(l, wait_us);

	limit_learn(l, now_ms, wait_us);
	limit_note_lateness(l, now_ms, weight);
	if (!held)
		return LIMIT_SAME;
	if (l->probed_from && !is_news(l, sent_ms))
		return LIMIT_SAME;
	if (l->lateness < LATENESS_QUEUE)
		return limit_raise(l);
	l->has_queued = true;
	/* The slowest responses of a burst arrive together too. */
	if (!weight || sent_ms <= l->timely_ms || !is_news(l, sent_ms) ||
	    l->now <= SLOW_FLOOR)
		return LIMIT_SAME;
	if (now_ms - l->window_ms < PROBE_MS)
		return lower(l, now_ms, less, LIMIT_SLOW);
	l->least_us = l->before_us = 0;
	change = lower(l, now_ms, SLOW_FLOOR, LIMIT_SLOW);
	l->probed_from = less;
	return change;
}

enum limit_change limit_written(struct limit *l, bool held)
{
	return held ? limit_raise(l) : LIMIT_SAME;
}

enum limit_change limit_refused(struct limit *l, uint64_t now_ms,
				uint64_t sent_ms)
{
	return is_news(l, sent_ms) ? lower(l, now_ms, l->now / 2, LIMIT_REFUSED)
				   : LIMIT_SAME;
}
