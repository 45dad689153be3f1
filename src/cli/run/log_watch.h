/*
 * Picks the errors of the storage and the cache out of the roles' logs, so that
 * the user sees them while the job runs.
 */
#pragma once

#include <stdint.h>

/* Initialize to zero. */
struct log_watch {
	uint64_t causes[16]; /* that have been shown */
	unsigned n;
};

/* Returns a message, which the caller frees, if this line of a log is the first
 * with its cause.  Otherwise returns NULL. */
char *log_watch_line(struct log_watch *w, const char *line);
