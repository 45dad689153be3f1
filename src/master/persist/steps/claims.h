/* Claims the changed entries that are in no step (steps.h). */
#pragma once

#include "master/persist/ops/context.h"

/* The inos for the next `persist` record, as in struct persist_record. */
struct round_claims {
	uint64_t wanted[PERSIST_BATCH], claimed[PERSIST_BATCH];
	size_t n_wanted, n_claimed;
};

/* Adds the entries that are ready to be claimed. */
void claims_collect(struct persister *p, struct round_claims *r);
/* Starts the next passes without their usual delay. */
void claims_rescan(struct persister *p);
/* For a short time, claims entries and cuts the worker's steps at once. */
void claims_hurry(struct persister *p, uint32_t worker);
