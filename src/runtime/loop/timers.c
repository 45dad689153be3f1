/* A hierarchical timer wheel; timers.h describes its layout. */

#include "runtime/loop/timers.h"

#include <stddef.h>

void timers_init(struct timers *ts)
{
	unsigned level, i;

	ts->now_ms = 0;
	for (level = 0; level < TIMER_LEVELS; level++) {
		ts->used[level] = 0;
		for (i = 0; i < TIMER_SLOTS; i++)
			list_init(&ts->slots[level][i].timers);
	}
}

void timers_add(struct timers *ts, struct timer *t)
{
	struct timer_slot *slot;
	uint64_t differs, bit;
	unsigned level, i;

	if (t->at_ms < ts->now_ms)
		t->at_ms = ts->now_ms;
	differs = t->at_ms ^ ts->now_ms;
	level = differs ? (63 - (unsigned)__builtin_clzll(differs)) /
				  TIMER_DIGIT_BITS
			: 0;
	i = t->at_ms >> (level * TIMER_DIGIT_BITS) & (TIMER_SLOTS - 1);
	slot = &ts->slots[level][i];
	bit = UINT64_C(1) << i;
	if (!(ts->used[level] & bit) || t->at_ms < slot->soonest_ms)
		slot->soonest_ms = t->at_ms;
	ts->used[level] |= bit;
	list_push_back(&slot->timers, &t->link);
}

/* Returns the non-empty slot that is due first and stores its level, or returns
 * NULL if there are no timers. */
static struct timer_slot *first_slot(struct timers *ts, unsigned *level)
{
	struct timer_slot *slot;

	for (*level = 0; *level < TIMER_LEVELS; ++*level)
		while (ts->used[*level]) {
			slot = &ts->slots[*level]
					 [__builtin_ctzll(ts->used[*level])];
			if (!list_empty(&slot->timers))
				return slot;
			ts->used[*level] &= ts->used[*level] - 1;
		}
	return NULL;
}

uint64_t timers_next_ms(struct timers *ts)
{
	unsigned level;
	const struct timer_slot *slot = first_slot(ts, &level);

	return slot ? slot->soonest_ms : UINT64_MAX;
}

/* The start of the slot's time range: its digit, with all lower digits zero. */
static uint64_t slot_begins_ms(const struct timer_slot *slot, unsigned level)
{
	const unsigned shift = level * TIMER_DIGIT_BITS;

	return slot->soonest_ms >> shift << shift;
}

void timers_take_due(struct timers *ts, uint64_t now_ms, struct list *due)
{
	struct timer_slot *slot;
	struct list timers, *link;
	unsigned level;

	list_init(due);
	while ((slot = first_slot(ts, &level)) &&
	       slot_begins_ms(slot, level) <= now_ms) {
		ts->now_ms = slot_begins_ms(slot, level);
		ts->used[level] &= ts->used[level] - 1;
		list_take(&timers, &slot->timers);
		while ((link = list_pop_front(&timers)))
			if (level == 0)
				list_push_back(due, link);
			else
				timers_add(ts, list_entry(link, struct timer,
							  link));
	}
	ts->now_ms = now_ms;
}
