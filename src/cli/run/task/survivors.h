/*
 * Reports the processes that outlive a job's command.  They are not killed,
 * since they may be daemons that have nothing to do with the storage.  But once
 * the mountpoint is gone, they would write into the directory below it.
 * That matters only for a writable storage, which the data was meant to reach.
 */
#pragma once

#include "cli/cli.h"
#include "cli/run/options.h"
#include "cli/run/task/job_guard.h"

/* Waits for up to 3 s until they have ended, as Python's fork server does soon
 * after its program.  Call it while the mountpoint still stores what they
 * write.  A blocked signal ends the wait, and stays pending. */
void survivors_await(const struct run_options *o, struct job_guard *guard,
		     pid_t keeper);

/* Call it when the task is about to exit.  Returns false if they have already
 * written there.  `keeper` is as in job_guard_reap(). */
bool survivors_report(struct cli *cli, const struct run_options *o,
		      const struct job_guard *guard, pid_t keeper);
