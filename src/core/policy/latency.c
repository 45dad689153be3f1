/* The latency histogram and the budget for hedged reads (latency.h). */

#include "core/policy/latency.h"

#define MIN_SAMPLES   100  /* samples needed for a 99th percentile */
#define DECAY_SAMPLES 4000 /* samples at which all counts are halved */

/* The fixed overhead of a read, expressed in bytes. */
#define REQUEST (UINT64_C(16) << 10)

/* The buckets, in ms: 0, 1, 2, 3, 4-5, 6-7, 8-11, 12-15, 16-23, ... */
static unsigned slot_of(uint64_t ms)
{
	unsigned slot, bit;

	if (ms < 4)
		return (unsigned)ms;
	bit = 63 - (unsigned)__builtin_clzll(ms);
	slot = 2 * bit + (unsigned)(ms >> (bit - 1) & 1);
	return slot < LATENCY_SLOTS ? slot : LATENCY_SLOTS - 1;
}

static uint64_t longest_in(unsigned slot)
{
	if (slot < 4)
		return slot;
	return ((3 + (slot & 1)) * (UINT64_C(1) << (slot / 2 - 1))) - 1;
}

void latency_count(struct latency *l, uint64_t ms)
{
	unsigned i;

	l->slots[slot_of(ms)]++;
	if (++l->n < DECAY_SAMPLES)
		return;
	l->n = 0;
	for (i = 0; i < LATENCY_SLOTS; i++)
		l->n += l->slots[i] /= 2;
}

uint64_t latency_p99_ms(const struct latency *l, uint64_t unknown)
{
	unsigned slot = LATENCY_SLOTS;
	uint32_t longer = 0;

	if (l->n < MIN_SAMPLES)
		return unknown;
	while (slot > 0) {
		longer += l->slots[--slot];
		if (longer > l->n / 100)
			break;
	}
	return longest_in(slot);
}

void hedge_budget_init(struct hedge_budget *b)
{
	b->bytes = HEDGE_BUDGET_INITIAL;
}

void hedge_budget_earn(struct hedge_budget *b, uint64_t bytes)
{
	b->bytes += (bytes + REQUEST) / HEDGE_RATIO;
	if (b->bytes > HEDGE_BUDGET_MAX)
		b->bytes = HEDGE_BUDGET_MAX;
}

bool hedge_budget_spend(struct hedge_budget *b, uint64_t bytes)
{
	if (b->bytes < bytes + REQUEST)
		return false;
	b->bytes -= bytes + REQUEST;
	return true;
}

void hedge_budget_return(struct hedge_budget *b, uint64_t bytes)
{
	b->bytes += bytes;
	if (b->bytes > HEDGE_BUDGET_MAX)
		b->bytes = HEDGE_BUDGET_MAX;
}
