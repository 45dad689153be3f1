/*
 * Communication between `acached stop` and a stopping worker.
 *
 * A signal carries no arguments and has no reply, so they exchange a request
 * file and a status file in the worker's directory.  Neither file has to
 * survive a crash.  A lock on a third file holds off handovers.  `dir` is
 * always the state directory.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/* Requests that the next stop persist all files that only this worker holds,
 * including must_cache files, for up to `limit_ms` (0 means no limit). */
int stop_request_write(const char *dir, uint64_t limit_ms,
		       struct err *err) MUST_CHECK;
/* Reads and removes the request.  Returns false if there is none. */
bool stop_request_take(const char *dir, uint64_t *limit_ms);

/* The progress of a stopping worker. */
struct stop_status {
	bool known;            /* A master has reported the numbers below. */
	uint64_t pending;      /* changes that the worker is waiting for */
	uint64_t files, bytes; /* unpersisted, and on no other worker */
	uint64_t cluster_files, cluster_bytes; /* unpersisted, cluster-wide */
	char why[400];                         /* why files remain, or "" */
};

/* If the write fails, the file is removed, which readers treat as unknown. */
void stop_status_write(const char *dir, const struct stop_status *status);
/* Returns -ENODEV if no worker ever ran in `dir`, and -ENOENT if there is no
 * status because the worker is running or has crashed.  On failure, *out is
 * zeroed. */
int stop_status_read(const char *dir, struct stop_status *out);
/* Whether the status was written within the last 5 seconds. */
bool stop_status_is_fresh(const char *dir);

/* The worker holds the spill lock while it spills a file, since the upload
 * would not survive a handover.  Returns a descriptor, or a negative errno. */
int stop_spill_lock_open(const char *dir);
/* Never blocks.  Has no effect if `fd` is negative. */
void stop_spill_lock_set(int fd, bool held);
bool stop_spill_lock_is_held(const char *dir);

/* Removes the request and the status.  The worker calls this when it starts. */
void stop_files_clear(const char *dir);
