/*
 * A clock that stops while its loop is paused, and timers that follow it.
 *
 * A loop that was suspended, throttled or blocked has not read what its peers
 * sent meanwhile, so that time is no evidence that they have failed.  Use this
 * clock to give up on a peer, but never to keep a lease: it may run slower than
 * real time, and is never faster.  Used on its loop only.
 */
#pragma once

#include "runtime/loop/loop.h"

/* Of the time between two ticks, only this much counts. */
#define AWAKE_STEP_MS 100

struct awake_clock {
	/* private */
	struct loop *loop;
	uint64_t tick_real_ms, tick_awake_ms; /* the times of the last tick */
};

void awake_clock_init(struct awake_clock *c, struct loop *loop);
/* Call it from a timer with a period below AWAKE_STEP_MS. */
void awake_clock_tick(struct awake_clock *c);
/* The same, but the time since the last tick does not count at all.  This can
 * set the clock back by up to AWAKE_STEP_MS. */
void awake_clock_skip(struct awake_clock *c);
uint64_t awake_clock_ms(const struct awake_clock *c);

/* Initialize and stop `timer` like any other. */
struct awake_timer {
	struct timer timer;
	uint64_t due_ms; /* by the clock */

	/* private */
	const struct awake_clock *clock;
	timer_fn fire;
};

/* Calls fire(&t->timer) once the clock has advanced by `delay_ms`. */
void awake_timer_start(struct awake_timer *t, const struct awake_clock *clock,
		       uint64_t delay_ms, timer_fn fire);
