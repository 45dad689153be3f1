/*
 * Forgets the workers that have left, unless unpersisted data depends on them.
 *
 * A worker that stopped cleanly is forgotten when it is no longer expected back
 * (workers/epochs.c), and any other after `forget_workers_ms`.  A forgotten
 * worker is left out of reports and of the health verdict until it registers.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "runtime/loop/timers.h"

struct term;

struct departures {
	struct map absent; /* struct departure, by worker id */
	struct timer check;
	/* Records in flight that forget or register a worker.  Checks wait for
	 * them, so that no live worker is forgotten. */
	unsigned records;
};

void departures_begin(struct term *t);
void departures_stop(struct departures *all);
void departures_close(struct departures *all);

void departures_on_register(struct departures *all, uint32_t worker);
/* Whether this leader has forgotten the worker.  The journal may lack that. */
bool departures_has_forgotten(const struct departures *all, uint32_t worker);
