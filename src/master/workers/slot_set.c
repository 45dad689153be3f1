/* Implements slot_set.h. */

#include "master/workers/slot_set.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define RANGE_SLOTS 65536U
#define WORD_BITS   16U
#define BITMAP      (RANGE_SLOTS / WORD_BITS) /* capacity of a bitmap */

struct slot_range {
	uint32_t n;
	uint32_t capacity; /* of `at` */
	uint16_t at[];     /* sorted offsets, or the words of a bitmap */
};

static bool is_bitmap(const struct slot_range *r)
{
	return r->capacity == BITMAP;
}

static uint16_t bit_of(uint32_t offset)
{
	return (uint16_t)(1U << offset % WORD_BITS);
}

/* Returns the index of the first element that is at least `offset`. */
static uint32_t lower_bound(const struct slot_range *r, uint32_t offset)
{
	uint32_t low = 0, high = r->n, middle;

	while (low < high) {
		middle = (low + high) / 2;
		if (r->at[middle] < offset)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Returns the lowest member from `offset` on, or RANGE_SLOTS. */
static uint32_t range_next(const struct slot_range *r, uint32_t offset)
{
	uint32_t i, bits;

	if (!is_bitmap(r)) {
		i = lower_bound(r, offset);
		return i < r->n ? r->at[i] : RANGE_SLOTS;
	}
	for (; offset < RANGE_SLOTS; offset += WORD_BITS - offset % WORD_BITS) {
		bits = (uint32_t)r->at[offset / WORD_BITS] >>
		       offset % WORD_BITS;
		if (bits)
			return offset + (uint32_t)__builtin_ctz(bits);
	}
	return RANGE_SLOTS;
}

/* Returns a larger range with the members of `old`, which may be NULL. */
static struct slot_range *range_grow(struct slot_range *old)
{
	const uint32_t n = old ? old->n : 0;
	const uint32_t capacity = n + n / 4 + 8;
	struct slot_range *r;

	if (capacity < BITMAP) {
		r = mem_resize(old, 1,
			       sizeof(*r) + capacity * sizeof(r->at[0]));
		r->capacity = capacity;
	} else {
		r = mem_alloc(sizeof(*r) + BITMAP * sizeof(r->at[0]));
		r->capacity = BITMAP;
		for (uint32_t i = 0; i < n; i++)
			r->at[old->at[i] / WORD_BITS] |= bit_of(old->at[i]);
		free(old);
	}
	r->n = n;
	return r;
}

void slot_set_clear(struct slot_set *s)
{
	for (size_t i = 0; i < s->n_ranges; i++)
		free(s->ranges[i]);
	free(s->ranges);
	*s = (struct slot_set){ 0 };
}

bool slot_set_has(const struct slot_set *s, uint32_t slot)
{
	const uint32_t range = slot / RANGE_SLOTS, offset = slot % RANGE_SLOTS;
	const struct slot_range *r =
		range < s->n_ranges ? s->ranges[range] : NULL;

	if (r && is_bitmap(r))
		return r->at[offset / WORD_BITS] & bit_of(offset);
	return r && range_next(r, offset) == offset;
}

bool slot_set_add(struct slot_set *s, uint32_t slot)
{
	const uint32_t range = slot / RANGE_SLOTS, offset = slot % RANGE_SLOTS;
	struct slot_range *r;
	uint32_t i;

	if (slot_set_has(s, slot))
		return false;
	if (range >= s->n_ranges) {
		s->ranges = mem_resize(s->ranges, range + 1,
				       sizeof(struct slot_range *));
		while (s->n_ranges <= range)
			s->ranges[s->n_ranges++] = NULL;
	}
	r = s->ranges[range];
	if (!r || (!is_bitmap(r) && r->n == r->capacity))
		r = s->ranges[range] = range_grow(r);
	if (is_bitmap(r)) {
		r->at[offset / WORD_BITS] |= bit_of(offset);
	} else {
		i = lower_bound(r, offset);
		memmove(r->at + i + 1, r->at + i,
			(r->n - i) * sizeof(r->at[0]));
		r->at[i] = (uint16_t)offset;
	}
	r->n++;
	s->n++;
	return true;
}

bool slot_set_remove(struct slot_set *s, uint32_t slot)
{
	const uint32_t range = slot / RANGE_SLOTS, offset = slot % RANGE_SLOTS;
	struct slot_range *r;
	uint32_t i;

	if (!slot_set_has(s, slot))
		return false;
	r = s->ranges[range];
	if (is_bitmap(r)) {
		r->at[offset / WORD_BITS] ^= bit_of(offset);
	} else {
		i = lower_bound(r, offset);
		memmove(r->at + i, r->at + i + 1,
			(r->n - i - 1) * sizeof(r->at[0]));
	}
	s->n--;
	if (--r->n == 0) {
		free(r);
		s->ranges[range] = NULL;
	}
	return true;
}

bool slot_set_next(const struct slot_set *s, uint64_t *at, uint32_t *slot)
{
	uint32_t offset = *at % RANGE_SLOTS;

	for (size_t i = *at / RANGE_SLOTS; s->n && i < s->n_ranges; i++) {
		offset = s->ranges[i] ? range_next(s->ranges[i], offset)
				      : RANGE_SLOTS;
		if (offset < RANGE_SLOTS) {
			*slot = (uint32_t)i * RANGE_SLOTS + offset;
			*at = (uint64_t)*slot + 1;
			return true;
		}
		offset = 0;
	}
	return false;
}

bool slot_set_take(struct slot_set *s, uint32_t *slot)
{
	if (!slot_set_next(s, &s->turn, slot)) {
		s->turn = 0;
		if (!slot_set_next(s, &s->turn, slot))
			return false;
	}
	return slot_set_remove(s, *slot);
}
