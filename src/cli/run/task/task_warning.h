/* A task's part in handling the job's warning signals (launch/warning.h). */
#pragma once

#include "cli/cli.h"

/* Initialize to zero. */
struct task_warning {
	struct warning *shared; /* NULL before the start, or if read-only */
	bool received;          /* a signal, at any time */
	int failure; /* of recording it, as -errno; not yet reported */
};

/* Call it before the command starts, if the job has a writable mountpoint. */
void task_warning_start(struct task_warning *t, const char *state_dir);
/* Call it after each poll(), before any signal is read. */
void task_warning_check(struct task_warning *t, struct cli *cli);
/* Call it for each signal that was read, before it is forwarded. */
void task_warning_on_signal(struct task_warning *t, int number);
/* The timeout for poll(), which may be -1. */
int task_warning_poll_ms(const struct task_warning *t);
