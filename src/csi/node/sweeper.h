/*
 * Stops the mountpoints that nobody uses any more.
 *
 * A mountpoint is in use while any mount namespace of the node has a bind mount
 * of it: a volume, the kubelet's mount for a subPath, or a container's own. The
 * mount tables decide that, so nothing has to survive a kill of the driver.
 *
 * It sweeps at the start, on request, and every few seconds.
 */
#pragma once

#include "csi/mountpoints/mountpoints.h"
#include "runtime/threads/workpool.h"

struct sweeper;

struct sweeper *sweeper_new(struct loop *loop, struct workpool *pool,
			    struct csi_mountpoints *mountpoints);

/* Protects a mountpoint that is about to be bound. */
struct sweeper_hold {
	struct list link;
	dev_t device;
};

void sweeper_hold(struct sweeper *s, struct sweeper_hold *h, dev_t device);
void sweeper_release(struct sweeper_hold *h);

struct sweeper_wait {
	void (*done)(struct sweeper_wait *w);
	struct list link;
	struct timer limit;
};

/* Sweeps soon.  Calls `done` when the unused mountpoints have stopped, or after
 * `limit_ms`, but never before this function returns. */
void sweeper_run(struct sweeper *s, struct sweeper_wait *w, uint64_t limit_ms,
		 void (*done)(struct sweeper_wait *w));
