/*
 * The timers of an event loop, kept in a hierarchical timer wheel.  Starting
 * and stopping a timer take constant time.
 *
 * A time in milliseconds is read as 11 digits of 6 bits, and the wheel has one
 * level of 64 slots per digit.  A timer is stored at the level of the highest
 * digit in which its deadline differs from the current time.  It moves to a
 * lower level when the clock reaches that digit.  So timers at a lower level
 * are always due earlier, and timers with the same deadline fire in the order
 * in which they were started.
 *
 * Only runtime/loop/loop.h and the simulated clock use this directly.  Other
 * code uses loop_timer_*().
 */

#pragma once

#include <stdint.h>

#include "base/list.h"

#define TIMER_DIGIT_BITS 6
#define TIMER_SLOTS      (1 << TIMER_DIGIT_BITS)
#define TIMER_LEVELS     11

/* Embed this in the object that the timer belongs to. */
struct timer {
	struct list link;
	uint64_t at_ms;
	void (*fire)(struct timer *t);
};

struct timer_slot {
	struct list timers;
	/* Lower bound of the deadlines here; not updated when a timer stops. */
	uint64_t soonest_ms;
};

struct timers {
	uint64_t now_ms;
	uint64_t used[TIMER_LEVELS]; /* bitmap of slots that may hold timers */
	struct timer_slot slots[TIMER_LEVELS][TIMER_SLOTS];
};

void timers_init(struct timers *ts);

/* Schedules `t` for t->at_ms, or for now if that time has passed. */
void timers_add(struct timers *ts, struct timer *t);

/* A lower bound of the next deadline, which is exact unless a timer was
 * stopped. UINT64_MAX if there are no timers. */
uint64_t timers_next_ms(struct timers *ts);

/* Advances the clock to `now_ms`, which must not decrease, and moves the
 * expired timers to `due` in the order of their deadlines. */
void timers_take_due(struct timers *ts, uint64_t now_ms, struct list *due);
