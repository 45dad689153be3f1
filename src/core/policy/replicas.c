/*
 * Tracks the heat of blocks, and sizes their replicas (replicas.h).
 */

#include "core/policy/replicas.h"

enum {
	HOT_PER_REPLICA = 48, /* uses per replica that trigger more replicas */
	WAITS_LONG = 3, /* concurrent reads at which a worker counts as busy */
};

/* ---- heat ---- */

/* Applies exponential decay to `parts`.  The fraction of a half-life uses the
 * first terms of the series for 2^-x, in 16-bit fixed point. */
static uint32_t cooled(uint32_t parts, uint64_t ms)
{
	const uint64_t halves = ms / REPLICAS_HALF_MS;
	const uint64_t x = (ms % REPLICAS_HALF_MS << 16) / REPLICAS_HALF_MS;
	const uint64_t x2 = x * x >> 16, x3 = x2 * x >> 16;
	const uint64_t left = 65536 - (45426 * x >> 16) + (15743 * x2 >> 16) -
			      (3082 * x3 >> 16);

	return halves < 32 ? (uint32_t)(parts * left >> 16) >> halves : 0;
}

static uint32_t parts_now(const struct replicas_heat *h, uint64_t now_ms)
{
	return now_ms > h->at_ms ? cooled(h->parts, now_ms - h->at_ms)
				 : h->parts;
}

void replicas_heat_add(struct replicas_heat *h, uint64_t now_ms, unsigned uses)
{
	const uint64_t sum =
		parts_now(h, now_ms) + (uint64_t)uses * REPLICAS_USE;

	h->parts = sum < UINT32_MAX ? (uint32_t)sum : UINT32_MAX;
	h->at_ms = now_ms;
}

void replicas_heat_read(struct replicas_heat *h, uint64_t now_ms,
			uint64_t reader)
{
	const uint64_t bit = UINT64_C(1)
			     << (reader * UINT64_C(0x9e3779b97f4a7c15) >> 58);
	const uint32_t second = (uint32_t)(now_ms / 1000);

	if (h->second != second)
		h->readers = 0;
	h->second = second;
	if (h->readers & bit)
		return;
	h->readers |= bit;
	replicas_heat_add(h, now_ms, 1);
}

unsigned replicas_heat_now(const struct replicas_heat *h, uint64_t now_ms)
{
	return parts_now(h, now_ms) / REPLICAS_USE;
}

/* ---- the number of replicas ---- */

/* Returns the number of replicas to keep.  If the block has cooled, each
 * remaining replica gets half of its peak uses, or half of HOT_PER_REPLICA if
 * that is less. */
static unsigned fewer(const struct replicas_block *b)
{
	const unsigned each =
		b->each > HOT_PER_REPLICA ? HOT_PER_REPLICA : b->each;

	if (b->heat < REPLICAS_HOT / 4)
		return 1;
	return 4 * b->heat < each * b->copies ? 2 * b->heat / each + 1
					      : b->copies;
}

static unsigned follow_heat(const struct replicas_block *b,
			    enum replicas_why *why)
{
	if (fewer(b) < b->copies) {
		*why = REPLICAS_COOLED;
		return fewer(b);
	}
	*why = REPLICAS_ENOUGH;
	if (b->heat < REPLICAS_HOT || 32 * b->heat < 31 * b->before)
		return b->copies;
	if (b->waits >= WAITS_LONG * b->copies)
		*why = REPLICAS_WAITS;
	else if (b->heat >= HOT_PER_REPLICA * b->copies)
		*why = REPLICAS_HEAT;
	else
		return b->copies;
	return 2 * b->copies;
}

unsigned replicas_wanted(struct replicas_block *b, enum replicas_why *why)
{
	const unsigned max = b->max && b->max < b->live ? b->max : b->live;
	unsigned n;

	if (b->heat / b->copies > b->each)
		b->each = b->heat / b->copies;
	n = follow_heat(b, why);
	b->before = b->heat;
	if (n > max) {
		n = max;
		*why = REPLICAS_RULE;
	}
	if (n == b->copies)
		*why = REPLICAS_ENOUGH;
	else if (n > b->copies)
		b->each = b->heat / n;
	return n;
}
