/* A leaky-bucket rate limiter; rate_limiter.h describes its use. */

#include "base/rate_limiter.h"

/* About 280 years: the sum of two such times cannot overflow. */
#define MAX_COST_US (UINT64_C(1) << 53)

void rate_limiter_charge(struct rate_limiter *l, uint64_t now_ms,
			 uint64_t units)
{
	const uint64_t earliest_us =
		now_ms > l->burst_ms ? (now_ms - l->burst_ms) * 1000 : 0;
	const uint64_t latest_us =
		now_ms * 1000 +
		(l->max_delay_ms ? l->max_delay_ms * 1000 : MAX_COST_US);
	double cost_us;

	if (!l->rate)
		return;
	cost_us = (double)units * 1e6 / (double)l->rate;
	if (l->due_us < earliest_us)
		l->due_us = earliest_us;
	l->due_us +=
		cost_us < (double)MAX_COST_US ? (uint64_t)cost_us : MAX_COST_US;
	if (l->due_us > latest_us)
		l->due_us = latest_us;
}

uint64_t rate_limiter_delay_ms(const struct rate_limiter *l, uint64_t now_ms)
{
	const uint64_t due_ms = l->due_us / 1000;

	return l->rate && due_ms > now_ms ? due_ms - now_ms : 0;
}
