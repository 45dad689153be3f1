/*
 * Picks the warnings for a job (runtime/report/log_job.h) out of the roles'
 * logs, so that the user sees them while the job runs.
 */
#pragma once

#include <stdint.h>

/* Initialize to zero. */
struct log_watch {
	uint64_t causes[128]; /* that have been shown */
	unsigned n, n_lines;
};

/* Returns a message, which the caller frees, if this line of a log is the first
 * with its cause.  Otherwise returns NULL. */
char *log_watch_line(struct log_watch *w, const char *line);
/* Whether the line's warning is still of interest after the job has ended. */
bool log_watch_is_outcome(const char *line);
/* Returns whether to show a finding of the leader: it is the first of its kind,
 * and no line has shown the error with which its text ends. */
bool log_watch_finding(struct log_watch *w, const char *kind, const char *text);
/* Returns what to append to a message that is meant for a standing cluster. */
const char *log_watch_advice(const char *text);
/* Returns a copy of the value of `key`, without quotes and escapes, or NULL. */
char *log_watch_field(const char *line, const char *key);
