/*
 * Handles lookups and listings of paths with unpersisted changes.  The storage
 * is out of date for such a path, so its state there is ignored, or *hidden*
 * (core/namespace/persist/persist_ops.h).
 *
 * Normally the request is answered from the master's own metadata, in the next
 * loop iteration.  If the directory is being renamed in the storage and its
 * listing is incomplete, moving.h handles the request.  If that is impossible
 * too, the request waits until the storage has caught up.  A lookup also waits
 * if the storage has just refused a rename to that name.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "base/list.h"
#include "runtime/loop/timers.h"

/* The longest wait for operations that have ended to be settled. */
enum { SETTLE_WAIT_MS = 10000 };

struct loader;
struct loader_wait;

struct hidden {
	struct list requests;
	struct timer poll;
};

void hidden_init(struct hidden *h);

/* Takes over the lookup of a name, or the listing of `dir` if `len` is 0.
 * Returns false if the path is not hidden.  The caller has set `w->done`. */
bool hidden_intercept(struct loader *l, uint64_t dir, const void *name,
		      size_t len, struct loader_wait *w);
/* The same, but first waits a few seconds for the operations that have ended to
 * be settled.  If only they hide the name, the storage is then asked.  It also
 * takes over a listing if they hide only some names in the directory. */
bool hidden_await_settled(struct loader *l, uint64_t dir, const void *name,
			  size_t len, struct loader_wait *w);
