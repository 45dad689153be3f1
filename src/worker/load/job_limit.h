/*
 * How fast the loads of one job may fetch here, if it has a limit.
 *
 * Each says what it fetches, and then all of them wait, in turn, until that is
 * paid for.  A job's pace is there as long as any of its loads is: the last one
 * stays until nothing is owed.
 *
 * On the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "base/rate_limiter.h"
#include "runtime/loop.h"

struct pace {
	struct pace *next;
	struct loop *loop;
	uint64_t job;
	struct rate_limiter limiter; /* in bytes */
	unsigned users;
	struct list waiting;
	struct timer turn;
};

struct pace_wait {
	struct list link; /* list_remove() ends the wait */
	void (*done)(struct pace_wait *wait);
};

/* That of the job, among `all`; made if there is none. */
struct pace *pace_get(struct pace **all, struct loop *loop, uint64_t job,
		      uint64_t bandwidth);
void pace_put(struct pace **all, struct pace *p);

/* Whether nothing is owed; else `wait` is done when it is its turn. */
bool pace_ready(struct pace *p, struct pace_wait *wait);
void pace_fetched(struct pace *p, uint64_t bytes);
