/*
 * What will be read soon: calls of fetch_ahead.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

struct worker;

struct prefetch {
	struct list waiting; /* calls whose turn has not come */
	struct list begun;   /* the others, until they are answered */
	uint64_t bytes;      /* that those have asked for */
	uint64_t max_bytes;  /* when there are more, calls wait */
	unsigned fetching;   /* of those begun: not all has come yet */
	bool starting;       /* by who has called us */
};

void prefetch_open(struct worker *w);
/* Answers all calls; those that come from now on are answered at once. */
void prefetch_stop(struct worker *w);
