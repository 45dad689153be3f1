/*
 * Sends changed pin, TTL, quota and replication policies to the workers that
 * cache the affected files.
 *
 * A worker receives a file's policies with its metadata (FILE_INFO) and caches
 * them.  It therefore needs an update in three cases:
 *
 * - After a policy changes: for all files below that path.
 * - When the worker registers: for all its files, because it may have forgotten
 *   their policies or missed a change.
 * - When it reports a file soon after a change: its metadata may predate the
 *   change.
 *
 * Every worker is also notified that some policy has changed, because it caches
 * metadata of files whose data it does not have.
 *
 * Each worker has a queue of files.  Their policies are looked up at the time
 * of sending, and failed calls are retried.  The work is done one slice per
 * loop iteration, on the master's loop.
 */
#pragma once

#include "core/namespace/subtree.h"
#include "master/workers/workers.h"

struct heeder {
	struct loop *loop;
	struct workers *workers;
	struct subtree walk;
	uint64_t *changed; /* roots of the subtrees still to be walked */
	size_t n_changed, changed_room;
	struct heeding **at; /* one per worker; private */
	size_t n;
	struct task turn;
	bool posted;
	bool stopped;
};

void heeder_init(struct heeder *h, struct loop *loop, struct workers *workers);
/* Sends no more calls.  Those in flight end in later loop iterations. */
void heeder_stop(struct heeder *h);
/* Becomes true after workers_stop(), once those calls have ended. */
bool heeder_idle(const struct heeder *h);
void heeder_close(struct heeder *h);

/* Call when the policies of an inode and its descendants have changed. */
void heeder_changed(struct heeder *h, uint64_t id);
/* Call whenever a worker registers. */
void heeder_registered(struct heeder *h, uint32_t worker);
/* Call with each block report, for the files that the worker has added. */
void heeder_reported(struct heeder *h, const struct heartbeat_request *req);
