/*
 * Files that workers have cached for a job, and that their reports do not name
 * yet.  A job ends only when there are none, so that who asks the master right
 * afterwards is told that they are cached.
 *
 * A report is not awaited from a worker that is lost, nor from one that has
 * reported since without naming the file, which it has evicted then.
 */
#pragma once

#include "master/workers/workers.h"

/* It is empty when it is zeroed. */
struct unreported {
	struct unreported_file *at;
	size_t n, room;
};

/* The worker has just said that it has the `whole` file, or blocks of it. */
void unreported_add(struct unreported *u, const struct workers *w,
		    uint64_t file, uint32_t worker, bool whole);
/* Forgets the files that are awaited no more, and returns how many are left. */
size_t unreported_prune(struct unreported *u, const struct workers *w);
void unreported_close(struct unreported *u);
