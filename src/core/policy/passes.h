/*
 * Finds out when the data that a directory tree is now reading in passes came
 * into use.  Data that is unused since before then is no part of those passes.
 *
 * Pure; times are milliseconds, and 0 means never.
 */
#pragma once

#include "core/policy/reuse.h"

struct passes {
	uint64_t began;         /* the first use of the tree */
	bool restarted;         /* visits before `began` do not count */
	bool reused;            /* since `began` */
	uint32_t second_visits; /* until the first pass ended */
	uint64_t first_ended;
	uint64_t fresh; /* there were only first visits since this time */

	/* The last run of first visits whose data was then reused. */
	uint64_t run_start, run_end;
	uint64_t oldest; /* the earliest previous use of data read since */
	uint64_t reuses; /* files that were read again since */
};

/* Begins anew, as for a tree that was never read. */
void passes_restart(struct passes *p, uint64_t now);

/* Data of the tree that was last used at `used` is still in use. */
void passes_include(struct passes *p, uint64_t used);

/* Records a visit; `to_start` says that it is to the start of a file.  Returns
 * whether it is a reuse. */
bool passes_visit(struct passes *p, const struct visit *v, bool to_start);

/* The time at which the data now in use came into use, or an earlier one. */
uint64_t passes_horizon(const struct passes *p);
