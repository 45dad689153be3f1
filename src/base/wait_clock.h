/* Measures the time in which at least one of many waits lasts, for waits whose
 * kind is known only at their end. */
#pragma once

#include "base/amount.h"

/* The latency of a storage that is far away, but healthy. */
enum { WAIT_LATENCY_MAX_MS = 300 };

/* Initialize to zero. */
struct wait_clock {
	uint64_t ended_us;
};

/* Returns the part of the wait after the end of the previous one.  So the sum
 * is too low if a long wait encloses short ones, but never too high. */
static inline uint64_t wait_clock_note(struct wait_clock *c, uint64_t began_us,
				       uint64_t now_us)
{
	const uint64_t us = excess(now_us, most(began_us, c->ended_us));

	c->ended_us = now_us;
	return us;
}

/* The exact measure, for waits whose kind is known at their start.  Initialize
 * to zero. */
struct busy_clock {
	unsigned waits;
	uint64_t since_us;
};

static inline void busy_clock_begin(struct busy_clock *c, uint64_t now_us)
{
	if (!c->waits++)
		c->since_us = now_us;
}

/* Returns the time that no earlier end has returned. */
static inline uint64_t busy_clock_end(struct busy_clock *c, uint64_t now_us)
{
	const uint64_t us = excess(now_us, c->since_us);

	c->waits--;
	c->since_us += us;
	return us;
}
