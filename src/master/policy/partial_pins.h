/*
 * Says how much cache space an existing partial pin keeps, for `stat`.
 *
 * The journal does not record that, because it changes with the workers and the
 * other pins.  So a pin is measured when it is asked for, without requests to
 * its storage.  A large one is measured in the background.  The result is used
 * until a policy changes, or for a time that grows with its cost.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "master/policy/pin_space.h"

/* All zeros is a valid state. */
struct partial_pins {
	struct map by_root; /* inode id -> struct partial_pin */
};

/* Sets the `pin_` fields of the reply for an inode under a partial pin. */
void partial_pins_describe(struct partial_pins *all, struct loop *loop,
			   struct journal *journal,
			   const struct workers *workers, uint64_t id,
			   struct stat_reply *reply);

/* Stops all measurements, and forgets their results. */
void partial_pins_close(struct partial_pins *all);
