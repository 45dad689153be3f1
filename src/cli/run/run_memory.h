/* The keeper's part in the memory budget of a job (runtime/job_memory.h). */
#pragma once

#include "cli/run/keeper.h"

/* Gives the budget to the roles that this process starts. */
void run_memory_export(const struct run_options *o);
/* Warns once if names have outgrown it.  The master's node has the most. */
void run_memory_check(struct keeper *k);
