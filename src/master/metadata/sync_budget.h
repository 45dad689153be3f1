/*
 * What one mount may spend on checks (sync.h).  A cost is the time that it
 * takes to earn it, in milliseconds.
 */
#pragma once

#include "core/namespace/namespace.h"

enum { SYNC_BURST = 60000 };

/* What a listing costs. */
enum sync_pricing {
	PRICED_BY_PAGE,    /* a request for each page */
	PRICED_BY_REQUEST, /* a request for each name */
	PRICED_BY_STAT,    /* a stat call for each name */
};

enum sync_pricing sync_pricing_of(const struct namespace *ns,
				  const struct mount_view *mount);

struct sync_budget {
	enum sync_pricing pricing;
	int64_t credit; /* at most SYNC_BURST; negative after a surprise */
	int64_t saved;  /* for the directory that has waited longest */
	int64_t earned_ms;
	/* A check was refused, and half a burst has not come together since. */
	bool is_exhausted;
};

void sync_budget_init(struct sync_budget *b, int64_t now_ms,
		      enum sync_pricing pricing);

int64_t sync_budget_listing(const struct sync_budget *b, uint64_t names);
int64_t sync_budget_lookups(const struct sync_budget *b, uint64_t names);

/* Saves up to `goal`, the cost of the directory that has waited longest. */
void sync_budget_earn(struct sync_budget *b, int64_t now_ms, int64_t goal);
/* Returns false, and takes nothing, if there is too little. */
bool sync_budget_spend(struct sync_budget *b, int64_t cost, bool uses_savings);
/* Whether a program should wait for a check of this cost. */
bool sync_budget_lasts(struct sync_budget *b, int64_t cost);
