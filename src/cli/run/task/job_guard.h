/*
 * The guard: the process between a task and the job's command.
 *
 * No process of a job may outlive its mountpoint because a part of `acached
 * run` was killed: it would write into the directory below.  So the guard
 * adopts the command's orphans, and kills all its descendants if the task dies
 * or asks for that.  If the guard is killed, the task does the same.
 *
 * The mountpoint stays until then.  The guard shares the task's connection, for
 * which the keeper waits, and the job's lock (launch/run_hints.h), for which
 * the roles of a dead keeper wait.
 */
#pragma once

#include <sys/types.h>

struct job_guard {
	pid_t pid;
	int fd;
	long start_ticks;
	/* Processes have outlived the command, and the task has adopted them.
	 */
	bool has_survivors;
	pid_t late_survivor; /* one that survivors_await() gave up on, or 0 */
};

/* Forks twice.  Returns 0 in the process for the command, its ID in the task,
 * or -1 and errno.  The guard closes `task_fd`, and hides the arguments before
 * `command`.  Signals must be blocked. */
pid_t job_guard_fork(struct job_guard *g, int task_fd, char **command);
/* Makes the guard kill the job's processes, and exit. */
void job_guard_kill(const struct job_guard *g);
/* Returns false while the command is running.  `status` is that of waitpid().
 * The session of `keeper`, which may be 0, is never killed. */
bool job_guard_reap(struct job_guard *g, pid_t keeper, int *status);
