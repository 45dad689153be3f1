/*
 * Invalidates a range of a node's page cache, off the event loop.
 *
 * The kernel waits for each locked page, so for our own reply to a READ or
 * WRITE, and no signal ends that wait.  A thread in that state would keep this
 * process from being killed and replaced, so a helper process sends the
 * notification.  The supervisor aborts the connection at the end of a stop,
 * which releases any helper that is left.
 */
#pragma once

#include "fuse/session/session.h"
#include "runtime/workpool.h"

/* The caller's memory until `done`. */
struct invalidation {
	int device;
	fuse_ino_t node;
	uint64_t from, to; /* bytes; a `to` of UINT64_MAX has no limit */
	struct task task;
};

void invalidate_start(struct invalidation *i, struct workpool *pool,
		      struct loop *loop, task_fn done);
