/*
 * Keeps this worker's reads from each storage within its share of the mount's
 * limits.  The share is that of its weight among the live workers.
 *
 * Reads wait in a queue, in which those that a program waits for go first.
 * Runs on the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "core/policy/placement.h"
#include "runtime/loop/loop.h"
#include "wire/messages.h"

struct read_limits {
	/* Set these, and zero the rest. */
	struct loop *loop;
	const struct worker_set *workers;
	const uint32_t *self; /* this worker's id */

	/* private */
	struct map budgets;  /* by read_limit.budget; owns them */
	struct map by_mount; /* those that apply now */
};

struct limited_read {
	size_t len;
	const _Atomic bool *awaited; /* as in struct ufs_req, but never NULL */
	void (*admitted)(struct limited_read *r);

	/* private */
	struct list link;
	struct read_budget *budget;
};

/* Replaces all limits, also for the reads that are waiting. */
void read_limits_set(struct read_limits *l, schema_read_limit_array limits);
/* No read may be waiting. */
void read_limits_close(struct read_limits *l);

/* Returns false if the mount has no limit.  Otherwise `admitted` is called
 * later. */
bool read_limits_wait(struct read_limits *l, uint32_t mount,
		      struct limited_read *r);
/* Has `admitted` called soon, and charges nothing. */
void read_limits_cancel(struct limited_read *r);

/* The length above which single reads would make the rate uneven. */
uint64_t read_limits_max_len(const struct read_limits *l, uint32_t mount);
