/*
 * Restores the replicas of unpersisted file versions, and corrects the list of
 * workers that the namespace keeps for each.
 *
 * A worker that does not have the version's draft is removed from the list; if
 * it was the last, the file's persistence state becomes LOST.  A version with
 * too few replicas on live workers that are not being decommissioned is copied
 * to another worker.  Unreachable and decommissioned workers stay at the end of
 * the list.
 *
 * That includes removed and replaced versions whose upload is pending, because
 * a marker that refers to them may be waiting for it (persist/steps.h).
 *
 * Each worker receives at most REPAIRS_PER_TARGET copies at once, and sends at
 * most REPAIRS_PER_SOURCE.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/journal/journal.h"
#include "master/workers/workers.h"

#define REPAIRS_PER_TARGET 16
#define REPAIRS_PER_SOURCE 64

/* The state of a worker, in order of preference. */
enum worker_standing { IN_SERVICE, LEAVING, UNREACHABLE, STANDINGS };

struct repairs {
	struct journal *journal;
	struct workers *workers;
	unsigned copies;
	bool automatic; /* DURABLE_AUTO: replicas on one host count as one */
	struct map by_ino;
	struct map by_op;  /* repairs of removed and replaced versions */
	struct map limits; /* of struct repair_limit, by role and worker */
	struct list queue, failed;
	struct list retrying; /* failed ones that are moving to the queue */
	unsigned running;
	uint64_t steps; /* started since the term began */
	struct timer next, retry;
	struct timer op_scan;
	uint64_t op_cursor; /* the last persist operation that it has checked */
	bool op_scan_again;
	bool stopped;
	/* Set when a file gets no repair because too few workers are in
	 * service. The owner clears it, and checks all files again. */
	bool had_too_few_workers;

	struct repairs_state {
		uint64_t files, bytes; /* only on decommissioned workers */
		uint64_t failed;       /* those that could not be copied
					*/
	} state;
};

/* `copies` is the required number of replicas, or DURABLE_AUTO; 0 means 1. */
void repairs_init(struct repairs *all, struct journal *journal,
		  struct workers *workers, unsigned copies);
void repairs_stop(struct repairs *all);
bool repairs_idle(const struct repairs *all);
void repairs_close(struct repairs *all);

enum worker_standing repairs_standing(const struct repairs *all,
				      uint32_t worker);

/* Queues a repair if the file has too few replicas. */
void repairs_check(struct repairs *all, const struct inode_view *v);
/* Does the same for all versions that only a persist operation refers to. */
void repairs_check_ops(struct repairs *all);
/* The worker does not have the draft that holds `v`. */
void repairs_lacking(struct repairs *all, const struct inode_view *v,
		     uint32_t worker);
/* The worker has reported its replica of the draft that holds `v`. */
void repairs_reported(struct repairs *all, const struct inode_view *v,
		      uint32_t worker, const struct draft_info *draft);
