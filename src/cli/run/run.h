/*
 * `acached run`: a cluster that lives as long as one job.
 *
 * A *task* is one `acached run` process.  It runs the job's command, and
 * returns its status.  The first task on a node forks the *keeper*, which owns
 * the node's roles.  It persists and stops once all tasks have reported the end
 * of their commands, or have died.
 */
#pragma once

#include "cli/cli.h"

extern const struct cli_command run_usage;

/* argv[0] is "run".  Call it before changing anything that the job's command
 * would inherit.  Returns the exit status. */
int run_main(int argc, char **argv);
