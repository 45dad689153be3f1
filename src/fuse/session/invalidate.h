/*
 * Invalidates a range of a node's page cache, or a name, off the event loop.
 *
 * The kernel waits for each locked page, or for the lock of the directory, and
 * thus for our own replies; no signal interrupts that wait.  A thread in that
 * state would keep the fuse process from being killed and restarted, so a
 * helper process sends the notification.  At the end of a stop the supervisor
 * aborts the FUSE connection, which releases any remaining helper.
 */
#pragma once

#include "fuse/session/session.h"
#include "runtime/threads/workpool.h"

/* The caller keeps it allocated until `done`. */
struct invalidation {
	int device;
	fuse_ino_t node;
	uint64_t from, to; /* bytes; a `to` of UINT64_MAX has no limit */
	const char *name;  /* If set, this name in `node` is dropped instead. */
	struct task task;
	/* Afterwards the file's size is raised to this.  Setting it to 0
	 * cancels that, unless it has begun. */
	_Atomic uint64_t size;
	pid_t owner; /* private */
};

void invalidate_start(struct invalidation *i, struct workpool *pool,
		      struct loop *loop, task_fn done);
