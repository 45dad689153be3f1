/*
 * Has workers request and parse the bulk listings of storages, which are those
 * of sync, loads and other tree walks (struct storage_sharer).
 *
 * A worker has its own environment, so the same mount may show it another
 * endpoint, other permissions or nothing.  It therefore becomes a *lister* of a
 * storage only by passing a *check*: it must return the same page, with the
 * same file versions, as the leader has just got.  It is checked again after a
 * restart, a change of the mount's options, or failures.
 *
 * The leader lists by itself if there is no lister, and whenever a lister
 * fails.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/storage.h"
#include "master/workers/workers.h"

struct listers {
	struct storage_sharer sharer;

	/* private */
	struct workers *workers;
	unsigned calls;
	bool stopped;
};

void listers_init(struct listers *l, struct workers *workers);
/* Call with workers_stop(), which ends the calls in flight. */
void listers_stop(struct listers *l);
bool listers_idle(const struct listers *l);
