/*
 * The two files in a worker's folder by which `acached stop` and the stopping
 * worker talk, since a signal carries no arguments and no answer.  Neither
 * needs to survive a crash.  `dir` is the state directory.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Asks that the next stop persists all that only this worker has, must_cache
 * files too, for up to `limit_ms`; 0: without a limit. */
int stop_request_write(const char *dir, uint64_t limit_ms,
		       struct err *err) MUST_CHECK;
/* Whether there is such a request; it is removed. */
bool stop_request_take(const char *dir, uint64_t *limit_ms);

/* How far a stopping worker has got. */
struct stop_status {
	bool known;            /* A master has told the numbers. */
	uint64_t pending;      /* changes that it waits for */
	uint64_t files, bytes; /* unpersisted, and on no other worker */
	uint64_t cluster_files, cluster_bytes; /* unpersisted */
	char why[400];                         /* some are left; or "" */
};

/* A status that cannot be written is missing, which means unknown. */
void stop_status_write(const char *dir, const struct stop_status *status);
/* -ENODEV: no worker ever ran in `dir`.  -ENOENT: it runs, or has crashed.  On
 * failure *out is zeroed. */
int stop_status_read(const char *dir, struct stop_status *out);
/* Whether it was written within the last seconds. */
bool stop_status_is_fresh(const char *dir);

/* Removes both files, when the worker starts. */
void stop_files_clear(const char *dir);
