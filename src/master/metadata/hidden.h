/*
 * Questions about paths at which the storage is behind the namespace
 * (core/namespace/persist_ops.h).  The tree answers them on the next turn.  If
 * the directory is being moved and is not known in full, moving.h takes the
 * question; where it cannot, the question waits until the storage has followed.
 * For loader.c and listing.c; master's loop.
 */
#pragma once

#include "base/list.h"
#include "runtime/timers.h"

struct loader;
struct loader_wait;

struct hidden {
	struct list questions;
	struct timer look;
};

void hidden_init(struct hidden *h);

/* Takes the question for a name, or with a `len` of 0 for a listing, if it is
 * such a one.  `w->done` is set. */
bool hidden_takes(struct loader *l, uint64_t dir, const void *name, size_t len,
		  struct loader_wait *w);
