/* Implements pace.h. */
#include "ufs/http/pace.h"

#include <sys/param.h>

#define MIN_RATE  0.5
#define DIP_SPEED (1.0 / 3)
/* A dip is too shallow for a larger share of refusals.  It is always paced. */
#define SEVERE_SHARE 0.7
/* A dip helps if it leaves less than this part of the refusals. */
#define HELPED_PART 0.4

enum {
	/* Some storages count requests by the second. */
	ROUND_MS = 1000,
	ROUND_ANSWERS = 16,
	ROUND_REFUSALS = 10, /* So many end a round with fewer answers. */
	/* The start and the end of an outage make two such rounds. */
	WARNINGS = 3,
	/* After both, the rate grows fast.  The time keeps a fast process from
	 * taking all of a new budget before a slow one has noticed it. */
	CALM_ANSWERS = 32,
	CALM_MS = 10000,
	DOUBLING_MS = 3000,
	FULL_STEP_ANSWERS = 35, /* A round of so many sets the rate anew. */
	FULL_STEP_S = 18,       /* At a low rate, so long a time does. */
	CYCLE_MS = 8000,
	DIP_MS = 1000,
	SHARE_ANSWERS = 48, /* `share` is an average over about so many. */
	DOUBT_MAX = 3,     /* A verdict needs so many refusals more or fewer. */
	CATCH_UP_MS = 100, /* after a late timer */
	OUTAGE_MS = 5000,
	OUTAGE_FAILURES = 16,
	FORGET_WARNINGS_MS = 10000,
	FORGET_RATE_MS = 120000,
};

void pace_set_clock(struct pace *p, uint64_t now_ms, uint64_t wall_clock_ms)
{
	if (!p->rate && !p->free_rate)
		p->phase_ms =
			wall_clock_ms % CYCLE_MS + CYCLE_MS - now_ms % CYCLE_MS;
}

static bool pace_is_in_dip(const struct pace *p, uint64_t ms)
{
	return (p->rate || p->free_rate) &&
	       (ms + p->phase_ms) % CYCLE_MS < DIP_MS;
}

/* Rates refer to this clock, which runs slowly in dips. */
static double pace_clock_ms(const struct pace *p, uint64_t ms)
{
	const uint64_t at = ms + p->phase_ms;
	const uint64_t dips_ms =
		at / CYCLE_MS * DIP_MS + MIN(at % CYCLE_MS, DIP_MS);

	if (!p->rate && !p->free_rate)
		return (double)at;
	return (double)at - (double)dips_ms * (1 - DIP_SPEED);
}

static double pace_rate_at(const struct pace *p, uint64_t now_ms)
{
	return p->free_rate && pace_is_in_dip(p, now_ms) ? p->free_rate
							 : p->rate;
}

uint64_t pace_delay_ms(const struct pace *p, uint64_t now_ms)
{
	return pace_rate_at(p, now_ms)
		       ? (uint64_t)MAX(p->due_ms - pace_clock_ms(p, now_ms), 0)
		       : 0;
}

void pace_note_sent(struct pace *p, uint64_t now_ms)
{
	const double rate = pace_rate_at(p, now_ms);
	const double clock_ms = pace_clock_ms(p, now_ms);

	if (rate)
		p->due_ms =
			MAX(p->due_ms, clock_ms - CATCH_UP_MS) + 1000 / rate;
	else if (p->free_rate)
		p->due_ms = clock_ms;
}

void pace_note_held(struct pace *p)
{
	p->round.held = true;
}

static void pace_reset(struct pace *p)
{
	*p = (struct pace){ .phase_ms = p->phase_ms, .noted_ms = p->noted_ms };
}

/* The margin falls from 21 % at the lowest rate to 3 % at high ones. */
static double pace_with_margin(double rate)
{
	return MAX(rate * (1.03 + 0.18 / (1 + rate * rate / 36)), MIN_RATE);
}

/* After severe throttling, dips may fail only because clocks differ.  They then
 * count only if the lowest rate does not help either. */
static bool pace_is_useless(const struct pace *p)
{
	if (p->share > SEVERE_SHARE || (p->severe && p->rate > 1.5 * MIN_RATE))
		return false;
	return p->doubt >= (p->free_rate ? -DOUBT_MAX : DOUBT_MAX);
}

/* Each answer moves the rate by the same small step.  So chance has little
 * effect, and a fast process yields sooner than a slow one. */
static void pace_approach(struct pace *p, double rate, unsigned answers)
{
	const double served_rate = MAX(p->rate * (1 - p->share), rate);
	const double full = MIN(FULL_STEP_ANSWERS, FULL_STEP_S * served_rate);

	p->rate += (rate - p->rate) * MIN(answers / full, 1);
}

/* Whether one kind of request has only failed, for at least `ms`. */
static bool pace_sees_outage(const struct pace *p, uint64_t now_ms, unsigned ms)
{
	for (const struct pace_history *h = p->of; h < p->of + PACE_KINDS; h++)
		if (h->unserved >= OUTAGE_FAILURES &&
		    now_ms - h->served_ms >= ms)
			return true;
	return false;
}

static void pace_end_round(struct pace *p, uint64_t now_ms)
{
	const struct pace_round r = p->round;
	const unsigned refused = r.n[PACE_REFUSED];
	const unsigned admitted = r.n[PACE_SERVED];
	const unsigned answers = admitted + refused;
	const unsigned sent = answers + r.n[PACE_FAILED] + r.n[PACE_OTHER];
	const double sent_rate = 1000.0 * sent / r.ms;
	const double allowed = pace_with_margin(sent_rate * admitted / answers);
	const bool is_calm = refused * 100 <= answers;
	/* Otherwise the rate shows the demand, and not the storage's limit. */
	const bool is_at_limit = r.held || refused * 5 > answers;

	p->round = (struct pace_round){ 0 };
	p->calm = is_calm ? MIN(p->calm + answers, CALM_ANSWERS) : 0;
	p->calm_ms = is_calm ? p->calm_ms + r.ms : 0;
	if (!admitted && (!p->rate || pace_sees_outage(p, now_ms, 0)))
		return; /* That may be an outage. */
	if (pace_is_useless(p)) {
		p->rate = p->floor = p->best_rate = p->warnings = 0;
		p->free_rate = MAX(sent_rate, MIN_RATE);
		p->severe = false;
	} else if (!p->rate) {
		if (!refused || !is_at_limit)
			return;
		p->best_rate = MAX(p->best_rate, allowed);
		if (++p->warnings < WARNINGS)
			return;
		p->rate = MAX(p->best_rate, sent_rate / 2);
		p->floor = allowed;
		p->free_rate = 0;
	} else if (p->calm < CALM_ANSWERS || p->calm_ms < CALM_MS) {
		if (is_at_limit) {
			p->rate = MIN(p->rate, 2 * sent_rate);
			pace_approach(p, allowed, answers);
		}
	} else if (p->rate < 4 * allowed) {
		p->rate *= 1 + MIN(r.ms, DOUBLING_MS) / DOUBLING_MS;
	} else {
		pace_reset(p);
	}
	if (p->rate && p->share > SEVERE_SHARE) {
		p->severe = true;
		p->doubt = -DOUBT_MAX - 1;
	}
	if (p->doubt < -DOUBT_MAX)
		p->floor = 0;
	p->rate = MAX(p->rate, p->floor);
}

/* A sequential test of whether dips have fewer refusals than other times. */
static void pace_weigh_answer(struct pace *p, uint64_t sent_ms, bool refused)
{
	if (!pace_is_in_dip(p, sent_ms)) {
		if ((refused || p->averaged) && p->averaged < SHARE_ANSWERS)
			p->averaged++;
		p->share += (refused - p->share) / MAX(p->averaged, 1);
		return;
	}
	p->doubt += refused - HELPED_PART * p->share;
	p->doubt = MAX(MIN(p->doubt, DOUBT_MAX + 1), -DOUBT_MAX - 1);
}

static bool history_has_refusal(const struct pace_history *h, uint64_t now_ms)
{
	return h->refused_ms && now_ms - h->refused_ms < FORGET_WARNINGS_MS;
}

/* The answers of such a kind would dilute `share`. */
static bool pace_is_outside_budget(const struct pace *p, uint64_t now_ms,
				   enum pace_kind kind)
{
	return !history_has_refusal(&p->of[kind], now_ms) &&
	       history_has_refusal(&p->of[!kind], now_ms);
}

static void history_add(struct pace_history *h, uint64_t now_ms,
			enum pace_outcome o)
{
	if (o == PACE_REFUSED)
		h->refused_ms = now_ms;
	if (o == PACE_SERVED) {
		h->served_ms = now_ms;
		h->unserved = 0;
	} else if (o != PACE_OTHER) {
		h->unserved++;
	}
}

void pace_note_outcome(struct pace *p, uint64_t now_ms, uint64_t sent_ms,
		       enum pace_kind kind, enum pace_outcome o)
{
	const unsigned *n = p->round.n;
	const uint64_t refused_ms =
		MAX(p->of[PACE_WORK].refused_ms, p->of[PACE_CHECK].refused_ms);

	if (((p->warnings || p->free_rate) &&
	     now_ms - refused_ms >=
		     (p->rate ? FORGET_RATE_MS : FORGET_WARNINGS_MS)) ||
	    pace_sees_outage(p, now_ms, OUTAGE_MS))
		pace_reset(p);
	history_add(&p->of[kind], now_ms, o);
	/* Served work ends any outage, since no further check may come. */
	if (o == PACE_SERVED)
		history_add(&p->of[PACE_CHECK], now_ms, o);
	if (o == PACE_REFUSED ||
	    (o == PACE_SERVED && !pace_is_outside_budget(p, now_ms, kind)))
		pace_weigh_answer(p, sent_ms, o == PACE_REFUSED);
	/* A longer pause is idle time. */
	p->round.ms +=
		MIN(pace_clock_ms(p, now_ms) - pace_clock_ms(p, p->noted_ms),
		    1000 / MIN_RATE);
	p->round.n[o]++;
	p->noted_ms = now_ms;
	if (p->round.ms >= ROUND_MS &&
	    (n[PACE_SERVED] + n[PACE_REFUSED] >= ROUND_ANSWERS ||
	     n[PACE_REFUSED] >= ROUND_REFUSALS))
		pace_end_round(p, now_ms);
}
