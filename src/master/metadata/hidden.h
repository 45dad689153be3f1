/*
 * Questions that a storage is not to be asked, as it is behind the namespace
 * there (core/steps.h).  The tree answers them: on the next turn, or, of a
 * directory that is being moved and not known in full, when the storage has
 * followed.  For loader.c and listing.c; master's loop.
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
