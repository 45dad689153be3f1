/* Implements load_limit.h. */
#include "core/policy/load_limit.h"

#include <stdbool.h>

/* The base latency is measured again after this many rounds, because the
 * storage and the sizes of the requests change. */
#define CYCLE_ROUNDS 64

void load_limit_init(struct load_limit *l)
{
	*l = (struct load_limit){ .requests = LOAD_LIMIT_MIN, .round = 1 };
}

static bool load_limit_measures_base(const struct load_limit *l)
{
	return l->round % CYCLE_ROUNDS == 1;
}

/* By Little's law, the fraction base / mean of the requests was being served,
 * and the rest was queued. */
static unsigned load_limit_next(const struct load_limit *l, uint64_t mean_us)
{
	const uint64_t enough = l->base_us * LOAD_LIMIT_PER_MS / 1000;
	uint64_t n = l->requests + l->requests / 4;

	if (mean_us > l->base_us)
		n = n * l->base_us / mean_us;
	if (n > enough)
		n = enough;
	if (n > LOAD_LIMIT_MAX)
		n = LOAD_LIMIT_MAX;
	return n < LOAD_LIMIT_MIN ? LOAD_LIMIT_MIN : (unsigned)n;
}

void load_limit_note(struct load_limit *l, uint64_t round, uint64_t ms)
{
	uint64_t mean_us;

	if (round != l->round)
		return;
	l->total_ms += ms;
	if (++l->samples < l->requests)
		return;
	mean_us = l->total_ms * 1000 / l->samples;
	if (load_limit_measures_base(l))
		l->base_us = mean_us;
	l->round++;
	l->total_ms = l->samples = 0;
	l->requests = load_limit_measures_base(l) ? LOAD_LIMIT_MIN
						  : load_limit_next(l, mean_us);
}
