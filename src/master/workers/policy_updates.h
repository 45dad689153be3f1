/*
 * Sends changed pin, TTL, quota and replication policies to the workers that
 * cache the affected files.
 *
 * A worker receives a file's policies with its metadata (FILE_INFO) and caches
 * them.  It therefore needs an update in three cases:
 *
 * - After a policy changes: for its files below that path.
 * - When it registers without the current policy version: for all its files,
 *   because it may have forgotten their policies or missed a change.
 * - When it reports a file soon after a change: its metadata may predate the
 *   change.
 *
 * Every worker is also notified that some policy has changed, because it caches
 * metadata of files whose data it does not have.
 *
 * Each worker has a set of queued files.  Their policies are looked up at the
 * time of sending, and failed calls are retried.  The work is done one slice
 * per loop iteration, on the master's loop.
 */
#pragma once

#include "core/namespace/tree/subtree.h"
#include "master/workers/workers.h"

struct policy_updater {
	struct loop *loop;
	struct workers *workers;
	uint64_t visited; /* inodes and files, since the term began */

	/* private */
	struct subtree_queue changed;
	unsigned slices;      /* of the walk, since `filling` was flushed */
	struct map by_worker; /* of struct worker_updates */
	/* Workers with a call to be sent, and those whose batch may still grow
	 * during the walk. */
	struct list ready, filling;
	unsigned calls;          /* in flight */
	uint64_t moved_until_ms; /* loop time: a rename is recent until then */
	struct timer slice, notify;
	bool stopped;
};

void policy_updater_init(struct policy_updater *u, struct loop *loop,
			 struct workers *workers);
/* Sends no more calls.  Those in flight end in later loop iterations. */
void policy_updater_stop(struct policy_updater *u);
/* Becomes true after workers_stop(), once those calls have ended. */
bool policy_updater_idle(const struct policy_updater *u);
void policy_updater_close(struct policy_updater *u);

/* Call when the policies of an inode and its descendants have changed. */
void policy_updater_changed(struct policy_updater *u, uint64_t id);
/* Call when a rename has given them other policies. */
void policy_updater_moved(struct policy_updater *u, uint64_t id);
/* A job's leader calls this before it applies a record.  If files get other
 * paths or versions in their storage, their holders get an update as a hint
 * (worker/write/saves.h). */
void policy_updater_applying(struct policy_updater *u,
			     const struct journal_record *record);
/* Call whenever a worker registers, with the policy version that it reports. */
void policy_updater_registered(struct policy_updater *u, uint32_t worker,
			       uint64_t version);
/* Call with each block report, for the files that the worker has added. */
void policy_updater_reported(struct policy_updater *u,
			     const struct heartbeat_request *req);
/* The policy version for a heartbeat reply: 0 unless the worker has received
 * all updates. */
uint64_t policy_updater_version(const struct policy_updater *u,
				uint32_t worker);
