/*
 * Tracks the files that workers have cached for a job, but have not yet listed
 * in a block report.
 *
 * A job ends only when there are none left, so that a query right after the job
 * shows the files as cached.  The job stops waiting for a worker that is lost,
 * or that has since reported without the file, which means that it evicted the
 * file.
 */
#pragma once

#include "master/workers/workers.h"

/* All zeros is empty. */
struct unreported {
	struct unreported_file *at;
	size_t first, n, capacity; /* those before `first` are dropped */
};

/* The worker has just replied that it has its blocks of the file.
 * `blocks` is the number of whole blocks that it has, or 0 if that is unknown.
 */
void unreported_add(struct unreported *u, const struct workers *w,
		    uint64_t file, uint32_t worker, uint32_t blocks);
/* Drops some of the files that are no longer awaited.  Returns true if any are
 * left. */
bool unreported_prune(struct unreported *u, const struct workers *w);
void unreported_clear(struct unreported *u);
void unreported_close(struct unreported *u);
