/* Chooses the job or mount that a command examines from outside. */
#pragma once

#include "cli/cli.h"

/*
 * Points `cli` to the cluster of one of this account's `acached run`s or
 * `acached mount`s on this node.  `folder` is a path in its mountpoint, its
 * state directory, or the working directory of a job.
 *
 * Without `folder`, a cluster that is named, configured or running in the
 * default state directory is left selected.  Otherwise it takes the only job or
 * mount, or the one whose mountpoint has the working directory.
 *
 * Prints errors, and returns an exit status.  If several fit, it lists them and
 * fails.
 */
int job_choose(struct cli *cli, const char *folder);
