/*
 * Puts changes of the mount table into the journal one after the other, so that
 * an update is made of what the mount is when its turn comes.
 */
#pragma once

#include "base/list.h"

struct term;

struct mount_turn {
	struct list link; /* of the term's */
	void (*go)(struct mount_turn *turn);
};

/* Calls `go` when the earlier turns are over, which may be at once. */
void mount_turn_wait(struct term *t, struct mount_turn *turn,
		     void (*go)(struct mount_turn *turn));
void mount_turn_over(struct term *t);

/* Whether a change is part of the start of `acached run`. */
bool mount_turn_starts_run(const struct term *t);
/* The same, for a run without writes that belong to an earlier run. */
bool mount_turn_starts_clean_run(const struct term *t);
