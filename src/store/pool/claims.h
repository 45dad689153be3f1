/*
 * A *claim* tells other jobs that a range is being fetched into the pool, so
 * that they can wait for it.  It affects only speed.
 *
 * A claim ends with its process.  Unless it is renewed, it also expires within
 * two periods, so a frozen job cannot hold others up.  The claims of one
 * `struct claims` never conflict.  Only claims_open() may wait for the disk.
 */
#pragma once

#include "store/pool/pool.h"

#define CLAIM_PERIOD_MS 1000
/* The kernel searches the locks of one file linearly. */
#define CLAIM_FILES 8

struct claims {
	int fds[CLAIM_FILES];
};

struct claim {
	struct pool_range range;
	uint64_t period; /* in which it was taken or renewed; 0: not held */
};

/* If this fails, no range ever seems to be claimed. */
void claims_open(struct claims *all, int pool);
void claims_close(struct claims *all);

/* Returns the current period, on which all processes of a node agree. */
uint64_t claims_period(void);
/* Whether another process claims any part of the range. */
bool claims_overlap(const struct claims *all, const struct pool_range *r,
		    uint64_t period);

/* Takes or renews a claim.  Returns false if another process has one. */
bool claim_take(const struct claims *all, struct claim *c, uint64_t period);
/* Does nothing if the claim is not held. */
void claim_release(const struct claims *all, struct claim *c);
