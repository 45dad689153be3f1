/*
 * Notifies workers that some of their drafts may no longer be needed.
 *
 * The notification is a hint: the worker confirms it with a `keep` call before
 * it deletes anything.  A worker that is not live is not notified, because it
 * checks all its drafts when it registers.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/workers/workers.h"

struct reclaimable {
	struct workers *workers;
	struct map notices; /* struct reclaim_notice, by worker */
	unsigned calls;
	bool stopped;
};

void reclaimable_init(struct reclaimable *s, struct workers *workers);
/* Queues a notification for the workers that hold this draft. */
void reclaimable_notify(struct reclaimable *s, const struct staged *staged);
/* Has every worker check all its drafts. */
void reclaimable_notify_all(struct reclaimable *s);
void reclaimable_stop(struct reclaimable *s);
bool reclaimable_idle(const struct reclaimable *s);
void reclaimable_close(struct reclaimable *s);
