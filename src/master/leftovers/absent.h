/*
 * Finds the nodes that leftovers depend on, and that the present run lacks.
 * The answer must precede the start of the workers, because they would persist
 * a part of the leftovers.  So the keeper lists them (launch/run_hints.h).
 */
#pragma once

#include "master/persist/persister.h"

struct absent_workers {
	uint32_t ids[8];
	unsigned n;
	bool has_more;
};

/* Lists the workers of the unpersisted files that have no replica on a present
 * one, except in suspended mounts.  Once workers have started, only the live
 * ones are present.  Blocks while it reads the keeper's list. */
struct absent_workers absent_workers_find(const struct persister *p,
					  const char *state_dir);
/* Whether no operation is running, or will be retried, except for uploads of
 * lost files. */
bool absent_workers_block_all(const struct persister *p);
