/*
 * Measures the time in which programs wait for changes, as
 * acached_fuse_changes_seconds_total.
 *
 * A reply has only the number of its request, so the changes in flight are kept
 * by that number.  Any other reply costs one load, and takes no lock.
 *
 * Any thread.
 */
#pragma once

#include <linux/fuse.h>

#include "base/wait_clock.h"
#include "runtime/threads/lock.h"

enum { CHANGE_CLOCK_SLOTS = 256 };

struct change_clock {
	struct mutex mutex; /* for `busy`, and for changing a slot */
	struct busy_clock busy;
	/* 0: free.  A change whose slot is taken is not timed. */
	_Atomic uint64_t uniques[CHANGE_CLOCK_SLOTS];
};

/* `c` must be zeroed. */
void change_clock_init(struct change_clock *c);
void change_clock_begin(struct change_clock *c,
			const struct fuse_in_header *head);
/* Call it for every reply. */
void change_clock_end(struct change_clock *c, uint64_t unique);
