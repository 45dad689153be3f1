/*
 * What one mount may spend on checks (used_dirs.h).  A cost is the time that it
 * takes to earn it, in milliseconds.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { SYNC_BURST = 60000 };

struct sync_budget {
	bool counts_stats; /* instead of requests */
	int64_t credit;    /* at most SYNC_BURST; negative after a surprise */
	int64_t saved;     /* for the directory that has waited longest */
	int64_t earned_ms;
	/* A check was refused, and half a burst has not come together since. */
	bool is_exhausted;
};

void sync_budget_init(struct sync_budget *b, int64_t now_ms, bool counts_stats);

int64_t sync_budget_listing(const struct sync_budget *b, uint64_t names);
int64_t sync_budget_lookups(const struct sync_budget *b, uint64_t names);
/* The most names that a burst looks up. */
unsigned sync_budget_most_lookups(const struct sync_budget *b);

/* Saves up to `goal`, the cost of the directory that has waited longest. */
void sync_budget_earn(struct sync_budget *b, int64_t now_ms, int64_t goal);
/* Returns false, and takes nothing, if there is too little. */
bool sync_budget_spend(struct sync_budget *b, int64_t cost, bool uses_savings);
/* Charges the requests that a check has taken beyond its expected cost. */
void sync_budget_correct(struct sync_budget *b, int64_t cost,
			 uint64_t requests);
/* Whether a program should wait for a check of this cost. */
bool sync_budget_lasts(struct sync_budget *b, int64_t cost);
