/*
 * Has workers drop what they are known to have cached below a path, worker by
 * worker, in slices of the loop.  Master's loop.
 */
#pragma once

#include "core/namespace/subtree.h"
#include "master/workers/workers.h"

struct drop_below {
	struct loop *loop;
	struct workers *workers;
	uint32_t only; /* the one worker that is to drop; 0: all are */
	/* A worker that is not reached is asked again until it is lost: it may
	 * be restarting. */
	bool patient;
	/* Whether a file is to go; NULL: each is. */
	bool (*goes)(struct drop_below *d, const struct inode_view *v);
	/* Comes once, never before drop_below_start() returns. */
	void (*done)(struct drop_below *d);

	/* What was dropped, and why a worker has not done it, if one has not:
	 * the last that failed. */
	uint64_t files, bytes;
	int code;
	struct err err;

	/* private */
	struct subtree walk;
	struct task turn;
	struct drop_batch *filling; /* one a worker */
	unsigned unanswered;        /* calls */
	bool all_sent;
};

/* The public fields are set, the others zero. */
void drop_below_start(struct drop_below *d, uint64_t root);
