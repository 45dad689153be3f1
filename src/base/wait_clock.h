/* Measures the time in which at least one of many waits lasts, for waits whose
 * kind is known only at their end. */
#pragma once

#include "base/amount.h"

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
