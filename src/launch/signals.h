/*
 * Decides which signals a supervisor or a role obeys.
 *
 * Batch systems send a job's signals to all of its processes.  So warnings such
 * as SIGUSR1 are ignored, and only a role's own supervisor can restart it.  A
 * command with --owned, and each of its children, also stops only if its parent
 * says so.
 *
 * Children inherit that a signal is ignored, which protects them while they
 * start.  A signalfd still receives such a signal, because it is blocked.
 */
#pragma once

#include <signal.h>

/* From the parent, it means SIGTERM.  Real-time signals are queued, so a
 * pending one from another sender cannot swallow it.  It is always blocked. */
#define SIGNAL_STOP (SIGRTMIN + 9)

enum signals_ignored {
	SIGNALS_OF_WARNING, /* SIGHUP, SIGUSR1, SIGALRM, SIGXCPU and so on */
	SIGNALS_OF_JOB,     /* also those that end or suspend a job */
};

/* Call it before there are threads or children. */
void signals_init(enum signals_ignored which);
/* For a supervisor's child or, with `outlive`, for a command with --owned.  The
 * parent's death then stops the process in order, and does not kill it. */
void signals_obey_parent(bool outlive);
bool signals_parent_has_died(void);
/* The signal with which this process stops its children. */
int signals_for_stop(void);

/* Returns a signalfd, or -1 and errno.  `also` is a further signal, or 0.  Call
 * it before there are threads, which inherit the mask. */
int signals_open(int also);
/* Returns the next signal to obey, or 0.  For SIGHUP it has reopened the log.
 */
int signals_next(int fd);
