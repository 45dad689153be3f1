/*
 * How long reads usually take, and whether one that takes longer may be asked
 * of a second worker too.  Pure.
 *
 * What has been counted is halved now and then, so that it follows what goes
 * on.  Second reads have a budget: a part of all that is read.  So a cluster in
 * which everything is slow is not asked for everything twice.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define LATENCY_SLOTS 24

/* All zero: none was counted yet. */
struct latency {
	uint32_t n;
	uint32_t slots[LATENCY_SLOTS]; /* by time, each about 1.4 times as long
					  as the one before */
};

void latency_count(struct latency *l, uint64_t ms);
/* What 99 of 100 took at most; `unknown` if too few were counted to say. */
uint64_t latency_usual_ms(const struct latency *l, uint64_t unknown);

/* Bytes that may be asked for a second time. */
struct hedge_budget {
	uint64_t bytes;
};

/* One read in so many may be asked for twice. */
#define SECOND_PART 100
/* As much at once, at most: a worker that hangs holds up all that it was asked
 * for. */
#define SECOND_MOST  (UINT64_C(16) << 20)
#define SECOND_FIRST (UINT64_C(2) << 20) /* before anything was read */

void hedge_budget_init(struct hedge_budget *b);
/* Bytes were read. */
void hedge_budget_earn(struct hedge_budget *b, uint64_t bytes);
/* Whether they may be asked for again; then they are spent. */
bool hedge_budget_spend(struct hedge_budget *b, uint64_t bytes);
/* They were spent, and nothing came of it. */
void hedge_budget_return(struct hedge_budget *b, uint64_t bytes);
