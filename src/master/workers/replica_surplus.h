/*
 * Counts the replicas of each block of a file, and chooses those that exceed
 * the limit of a policy.
 *
 * Only whole blocks count, on live workers in service that have confirmed them
 * by a report.  The replicas that come first in a block's placement order stay,
 * because clients ask those workers first.  So a repeated choice is the same,
 * even if the reports of the first one are still missing.
 */
#pragma once

#include "master/workers/drop.h"

struct replica_range {
	unsigned fewest, most; /* replicas of any block */
};

/* `blocks` is the number of the file's blocks. */
struct replica_range replica_range_of(const struct workers *w, uint64_t file,
				      uint64_t blocks);

/* Chooses the workers that drop `out->file`, or some of its blocks. */
void replica_surplus_choose(const struct workers *w, uint64_t blocks,
			    unsigned max, struct drop_choice *out);
