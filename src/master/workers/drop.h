/*
 * Makes workers drop the cached files below a path.
 *
 * The subtree is walked one slice per loop iteration.  Each worker receives
 * batches of the files that it has reported.  Runs on the master's loop.
 */
#pragma once

#include "core/namespace/subtree.h"
#include "master/workers/workers.h"

struct drop_below {
	struct loop *loop;
	struct workers *workers;
	uint32_t only; /* restrict the drop to this worker; 0: all workers */
	/* Retry an unreachable worker until it is declared lost, because it may
	 * be restarting. */
	bool retry_unreachable;
	/* Whether to drop this file.  NULL drops all files. */
	bool (*should_drop)(struct drop_below *d, const struct inode_view *v);
	/* Called once, and never before drop_below_start() returns. */
	void (*done)(struct drop_below *d);

	/* Results: the amount dropped, and the error of the last worker that
	 * failed, if any. */
	uint64_t files, bytes;
	int code;
	struct err err;

	/* private */
	struct subtree walk;
	struct task task;
	struct drop_batch *filling; /* one batch per worker */
	unsigned unanswered;        /* calls in flight */
	bool all_sent;
};

/* The caller sets the public fields, and zeroes the others. */
void drop_below_start(struct drop_below *d, uint64_t root);
