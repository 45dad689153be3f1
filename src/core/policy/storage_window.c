/* Implements storage_window.h. */
#include "core/policy/storage_window.h"

#include <assert.h>

#include "base/amount.h"

/* This is added to each duration, so that shorter delays are no queue. */
#define NOISE_US 1000

/* The window is between these multiples of what the path carries.  It exceeds
 * GAIN_STEADY only after a request with a slowdown of at most QUICK. */
#define GAIN_MIN    (4.0 / 3)
#define GAIN_STEADY 2.0
#define GAIN_MAX    8.0
#define QUICK       1.25
#define STEP_MAX    (320 << 20) /* bytes beyond GAIN_STEADY */

/* See window_gain(). */
#define NEAR_US 25000.0
#define SLOW_US 360000.0

/* The mean duration of requests that do not queue is at most this multiple of
 * the least.  A request that suggests more throughput than that explains has
 * overtaken a queue. */
#define SPREAD 3.0

#define ROUND_SAMPLES 8
#define CALM_US       10000000
#define BASE_US       5000000 /* A base is kept for at least this long. */

static double lower(double a, double b)
{
	return a < b ? a : b;
}

static double higher(double a, double b)
{
	return a > b ? a : b;
}

static uint64_t flight_cost(const struct storage_flight *f)
{
	return most(f->len, STORAGE_REQUEST_MIN);
}

uint64_t storage_window_size(const struct storage_window *w)
{
	return most(w->size, STORAGE_WINDOW_MIN);
}

bool storage_window_has_room(const struct storage_window *w)
{
	return w->bytes < storage_window_size(w);
}

static void window_advance(struct storage_window *w, uint64_t now_us)
{
	w->area += w->bytes * excess(now_us, w->now_us);
	w->now_us = most(w->now_us, now_us);
}

void storage_window_begin(struct storage_window *w, struct storage_flight *f,
			  uint64_t len, uint64_t now_us)
{
	assert(len);
	window_advance(w, now_us);
	*f = (struct storage_flight){ len, w->now_us, w->area, w->served };
	w->bytes += flight_cost(f);
	w->requests++;
}

/* Records a request, and returns the least time that one of its length takes.
 */
static double base_note(struct storage_base *b, uint64_t len, double us,
			double load, uint64_t now_us)
{
	if (!b->len)
		*b = (struct storage_base){ .us = us,
					    .us_per_byte = us / (double)len,
					    .since_us = now_us,
					    .scale = 1 };
	b->us = lower(b->us, us);
	b->us_per_byte = lower(b->us_per_byte, us / (double)len);
	if (len > b->len + b->len / 2) {
		b->len = len;
		b->load = load;
	} else if (len >= b->len) {
		b->load = lower(b->load, load);
	}
	return higher(b->us, b->us_per_byte * (double)len);
}

/*
 * Returns the multiple of `carried` that is worth trying.
 *
 * Rounds to a near storage are short, so small steps are quick enough.  Slow
 * requests may be slow because the link is full already, and a large step would
 * then delay the readers by seconds.  That doubt ends as the path carries more
 * than it did at first.
 */
static double window_gain(const struct storage_window *w, double base_us,
			  double slowdown, double carried)
{
	const double haste = SLOW_US / base_us;
	const double step = 1 + lower(base_us / NEAR_US, haste * haste);
	const double proven = lower(carried / w->base.load, GAIN_STEADY);
	const bool is_open = slowdown <= QUICK && w->now_us >= w->calm_until_us;

	return lower(higher(higher(step, proven), GAIN_MIN),
		     is_open ? GAIN_MAX : GAIN_STEADY);
}

/*
 * Adapts the base to the mean request of the round.  Returns true if the base
 * was far too low.
 *
 * A load that the path has carried before causes no queue, and twice that load
 * at most doubles a duration.  Any further slowdown is the storage's own.  That
 * is not assumed of very short requests, which need no large window, nor of
 * very long ones, where a mistake would delay the readers by seconds.
 */
static bool base_rescale(struct storage_window *w)
{
	const struct storage_round *r = &w->round;
	struct storage_base *b = &w->base;
	const double area = (double)(w->area - r->area);
	const double mean_us = area / (double)(w->served - r->served);
	const double load = area / (double)(w->now_us - r->began_us + NOISE_US);
	const double slowdown = higher(area / r->least_area, 1);
	const double queue =
		higher(r->load, load) / higher(b->carried, STORAGE_WINDOW_MIN);
	const double own = slowdown / higher(queue, 1);
	const bool was_low = own > SPREAD * b->scale && mean_us > NEAR_US;

	if (mean_us > 2 * SLOW_US) {
		b->scale = 1;
		return false;
	}
	b->scale = was_low ? own : lower(b->scale, slowdown);
	b->carried = higher(b->carried, load * b->scale / slowdown);
	return was_low;
}

/* Shrinks the window if no request of the round has justified its load. */
static void round_end(struct storage_window *w)
{
	const struct storage_round *r = &w->round;

	if (base_rescale(w)) {
		w->calm_until_us = 0;
	} else if (r->size < r->load && r->load > STORAGE_WINDOW_MIN / 2.0) {
		w->base.carried = lower(w->base.carried, r->size / GAIN_STEADY);
		/* If even the least window does not help, the storage itself
		 * may have become slower. */
		if (w->size <= STORAGE_WINDOW_MIN &&
		    w->now_us >= w->base.since_us + BASE_US)
			w->base.len = 0;
		w->size = (uint64_t)r->size;
		w->calm_until_us = w->now_us + CALM_US;
	}
	w->round = (struct storage_round){ .began_us = w->now_us,
					   .area = w->area,
					   .served = w->served };
}

static void window_measure(struct storage_window *w,
			   const struct storage_flight *f)
{
	const uint64_t took_us = w->now_us - f->began_us;
	const double us = (double)(took_us + NOISE_US);
	/* The mean of the bytes in flight during the request. */
	const double load =
		(double)(w->area - f->area + w->bytes * NOISE_US) / us;
	const double least_us =
		base_note(&w->base, f->len, us, load, w->now_us);
	const double base_us = least_us * w->base.scale;
	const double slowdown = us / base_us;
	double carried, size;

	w->served += flight_cost(f);
	w->round.least_area += least_us * (double)flight_cost(f);
	/* A short request slips through a link that long ones have filled. */
	if (2 * flight_cost(f) * w->requests < w->bytes)
		return;
	carried = lower(load, SPREAD * (double)(w->served - f->served)) /
		  slowdown;
	carried = lower(carried, load);
	size = lower(carried * window_gain(w, base_us, slowdown, carried),
		     carried * GAIN_STEADY + STEP_MAX);
	w->size = most(w->size, (uint64_t)size);
	w->round.load = higher(w->round.load, load);
	w->round.size = higher(w->round.size, size);
	if (++w->round.samples >= ROUND_SAMPLES &&
	    f->began_us >= w->round.began_us &&
	    (double)(w->now_us - w->round.began_us + NOISE_US) >= base_us)
		round_end(w);
}

void storage_window_end(struct storage_window *w,
			const struct storage_flight *f, bool served,
			uint64_t now_us)
{
	assert(w->requests && w->bytes >= flight_cost(f));
	window_advance(w, now_us);
	if (served)
		window_measure(w, f);
	w->bytes -= flight_cost(f);
	w->requests--;
}
