/*
 * Makes workers drop the cached files below a path.
 *
 * The subtree is walked one slice per loop iteration.  Each worker receives
 * batches of the files that it has reported, and the walk pauses while too many
 * are unanswered.  At the end, workers with local replicas, which the masters
 * do not know, are told to drop those too.  Runs on the master's loop.
 */
#pragma once

#include "core/namespace/tree/subtree.h"
#include "master/workers/workers.h"

/* A file, and the workers that are to drop it. */
struct drop_choice {
	uint64_t file;
	uint32_t workers[FILE_HOLDERS_MAX];
	unsigned n;
	uint64_t cost; /* of choosing, where visiting an inode costs 1 */

	/* private */
	struct drop_below *d;
};

/* The files that a walk has had to leave in the cache. */
struct drop_left {
	uint64_t unpersisted_files, unpersisted_bytes;
	/* Those on workers that are not live, and the set of their IDs. */
	uint64_t absent_files;
	struct map absent_workers;
};

/* Has a worker drop only this block of the file.  Add blocks in ascending
 * order. */
void drop_choice_add_block(struct drop_choice *c, uint32_t worker,
			   uint32_t block);

struct drop_below {
	struct loop *loop;
	struct workers *workers;
	uint32_t only; /* restrict the drop to this worker; 0: all workers */
	enum drop_cause cause;
	/* Unless 0, the files are sent as `moved`, with this epoch. */
	uint64_t moved_epoch;
	/* Retry an unreachable worker until it is declared lost, because it may
	 * be restarting. */
	bool retry_unreachable;
	/* Remove the holders as soon as they reply, and not only with their
	 * next block report. */
	bool updates_holders;
	struct drop_left *left; /* Unless NULL, the walk adds to it. */
	/* Whether to drop this file.  NULL drops all files. */
	bool (*should_drop)(struct drop_below *d, const struct inode_view *v);
	/* Unless NULL, replaces the walk: gets the next file, for which it may
	 * leave `n` at 0.  Returns false at the end. */
	bool (*choose)(struct drop_below *d, struct drop_choice *out);
	/* Called once, and never before drop_below_start() returns. */
	void (*done)(struct drop_below *d);

	/* Results: the amount dropped, and the last worker that failed, if any,
	 * with its error. */
	uint64_t files, bytes;
	uint32_t failed_worker;
	int code;
	struct err err;

	/* private */
	struct subtree walk;
	struct task task;
	bool posted, walked, replicas_told;
	/* The dropped files: their number, the first of them, and their range
	 * of inode slots. */
	uint64_t n_dropped, *dropped;
	uint32_t first_slot, last_slot;
	struct map filling;  /* one batch per worker */
	struct list unsent;  /* batches that are full, or the last ones */
	unsigned unfinished; /* those, and the calls in flight */
};

/* The caller sets the public fields, and zeroes the others. */
void drop_below_start(struct drop_below *d, uint64_t root);
