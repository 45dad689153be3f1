/*
 * A rate limiter (a leaky bucket).  The caller charges work as it does it, and
 * waits for the returned delay before it does more.
 *
 * It has no clock, timer or lock: the caller passes the time.  A zeroed limiter
 * allows any rate.
 */
#pragma once

#include <stdint.h>

struct rate_limiter {
	uint64_t rate;     /* units per second; 0 means no limit */
	uint64_t burst_ms; /* This much idle time can be used up later. */
	/* Work that would cause a longer delay is free; 0 means no limit. */
	uint64_t max_delay_ms;

	/* Time at which the work charged so far is within the limit. */
	uint64_t due_us;
};

void rate_limiter_charge(struct rate_limiter *l, uint64_t now_ms,
			 uint64_t units);
/* How long to wait before the next piece of work; 0 if it may start now. */
uint64_t rate_limiter_delay_ms(const struct rate_limiter *l, uint64_t now_ms);
