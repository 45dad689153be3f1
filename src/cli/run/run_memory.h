/* The keeper's part in the memory budget of a job
 * (runtime/memory/job_memory.h). */
#pragma once

#include "cli/run/keeper/keeper.h"

/* Gives the budget to the roles that this process starts.  Call it before
 * adding the user's keys to `sets`.  `names_on_disk` is metadata.cache-disk. */
void run_memory_export(struct run_words *sets, const struct run_options *o,
		       uint64_t names_on_disk);
/* Warns once if names have outgrown it.  The master's node has the most. */
void run_memory_check(struct keeper *k);
