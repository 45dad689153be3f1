/*
 * Decides when a client may hedge a slow read, that is, send it to a second
 * worker as well.
 *
 * A histogram estimates the 99th percentile of read latency.  Its counts are
 * halved periodically, so that it follows recent behavior.  Hedged reads also
 * have a budget, which is a fraction of all bytes read.  This keeps them from
 * doubling the load on a cluster that is slow everywhere.  The code does no
 * I/O.
 */
#pragma once

#include <stdint.h>

#define LATENCY_SLOTS 24

/* A latency histogram.  A zeroed struct is empty. */
struct latency {
	uint32_t n;
	/* Each bucket is about 1.4 times as wide as the previous one. */
	uint32_t slots[LATENCY_SLOTS];
};

void latency_count(struct latency *l, uint64_t ms);
/* Returns the 99th percentile, or `unknown` if there are too few samples. */
uint64_t latency_p99_ms(const struct latency *l, uint64_t unknown);

/* The number of bytes that hedged reads may still request. */
struct hedge_budget {
	uint64_t bytes;
};

/* One in this many reads may be hedged. */
#define HEDGE_RATIO 100
/* The maximum budget.  It allows a burst, because a hung worker stalls all of
 * its outstanding reads at once. */
#define HEDGE_BUDGET_MAX     (UINT64_C(16) << 20)
#define HEDGE_BUDGET_INITIAL (UINT64_C(2) << 20) /* the initial budget */

void hedge_budget_init(struct hedge_budget *b);
/* Adds to the budget after `bytes` were read. */
void hedge_budget_earn(struct hedge_budget *b, uint64_t bytes);
/* Deducts a hedged read and returns true, if the budget allows it. */
bool hedge_budget_spend(struct hedge_budget *b, uint64_t bytes);
/* Refunds the bytes of a hedged read that transferred nothing. */
void hedge_budget_return(struct hedge_budget *b, uint64_t bytes);
