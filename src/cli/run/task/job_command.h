/*
 * The job's command, which its task starts through a guard (job_guard.h).
 *
 * It must get each signal once.  But a terminal signals a process group, Slurm
 * all processes of a step, and other senders only the task, and a signal does
 * not show who else got it.  So the task has two idle children, the
 * *witnesses*, one in its process group and one outside.  It forwards a signal
 * unless the witness on the command's side has received it too.
 */
#pragma once

#include <signal.h>

#include "cli/run/options.h"
#include "cli/run/task/job_guard.h"

struct job_command {
	pid_t pid; /* 0 unless it is running */
	struct job_guard guard;
	sigset_t mask; /* as the task has inherited them */
	void (*on_child)(int number);
	bool was_interrupted; /* SIGINT has killed it, or ended the start. */
	struct witness {
		pid_t pid;
		int fd;
	} witnesses[2];
};

/* Returns 0, or the exit status and an error if it certainly cannot run. */
int job_command_check(const struct run_options *o, struct err *err);
/* Blocks the signals that can be forwarded, and SIGCHLD.  Returns a signalfd
 * for them, or -1 and errno. */
int job_command_take_signals(struct job_command *c);
int job_command_start(struct job_command *c, const struct run_options *o,
		      pid_t fuse_command, struct err *err) MUST_CHECK;
void job_command_forward(struct job_command *c, int number);
/* Returns the status as a shell does, or -1 while the command is running.
 * `keeper` is as in job_guard_reap(). */
int job_command_reap(struct job_command *c, pid_t keeper);
