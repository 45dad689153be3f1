/*
 * Keeps load jobs from crowding out the fetches of readers.
 *
 * A load takes a turn for each fetch.  While clients read from this worker,
 * the turns of a mount are limited in number and in bytes, so that a reader's
 * fetch finds both a connection to the storage and memory (shares.h).  The
 * kernel's scheduler, not this module, shares the CPU between a load and a job.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "runtime/loop.h"

/* Turns that a mount has beside readers.  More would queue up in the storage,
 * ahead of the readers' requests.  A storage that hangs holds up no other
 * mount. */
#define THROTTLE_TURNS 16

/* Readers count as present for so long after a sign of them.  Clients tell of
 * granted files each second, and of files that stay open every 3 s. */
#define THROTTLE_READ_MS   2000
#define THROTTLE_IN_USE_MS 4000

struct loads;

struct throttle {
	uint64_t readers_until_ms;
	struct list taken; /* Turns are taken without readers too. */
	struct list waiting;
	struct timer next_turn; /* Runs while a load waits. */
};

/* Embedded in a load, which initializes `link` and sets the rest. */
struct throttle_turn {
	struct list link;
	uint32_t mount;
	uint64_t bytes; /* The most that the turn fetches. */
	void (*begin)(struct throttle_turn *turn);
};

void throttle_open(struct loads *loads);
/* A client reads, and is assumed to go on for `ms`. */
void throttle_note_reader(struct loads *loads, uint64_t ms);
bool throttle_has_readers(const struct loads *loads);

/* Returns true if the turn is taken at once; else `begin` comes when it is. */
bool throttle_take(struct loads *loads, struct throttle_turn *turn);
/* Ends the turn or the wait for it, if there is one.  Calls back nobody. */
void throttle_leave(struct loads *loads, struct throttle_turn *turn);
