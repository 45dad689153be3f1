/*
 * Loads yield to readers.
 *
 * While nobody reads from this worker, loads fetch as fast as they can.  While
 * somebody does, they take turns, each for one fetch:
 *
 *  - Few turns are taken at a time, so that a reader's fetch does not queue
 *    behind a load's, neither for memory (shares.h) nor for a connection.
 *  - Turns are given at a rate, which grows while the host has processors to
 *    spare and is halved while it has none.  It has a floor, so a load ends
 *    however busy the host is.
 *
 * On the worker's loop.
 */
#pragma once

#include "runtime/cpu_times.h"
#include "runtime/loop.h"

/* So many turns are taken at a time beside readers, for each mount: a storage
 * that hangs holds up no load from another. */
#define THROTTLE_TURNS 16

/* Readers count as present for so long after a sign of them.  Clients tell of
 * granted files each second, and of files that stay open every 3 s. */
#define THROTTLE_READ_MS   2000
#define THROTTLE_IN_USE_MS 4000

struct worker;

struct throttle {
	uint64_t readers_until_ms, misses_until_ms;
	struct list taken; /* Turns are taken without readers too. */
	struct list waiting;
	struct timer next_turn; /* It runs while somebody waits. */

	uint64_t rate;    /* Bytes a second; 0 is no limit. */
	uint64_t paid_us; /* All full batches are paid for then. */
	uint64_t batch;   /* So many bytes were fetched since the last one. */
	bool limited; /* The rate has held a turn back since `sampled_ms`. */
	struct cpu_times sample;
	uint64_t sampled_ms;
};

/* Embedded in a load, which initializes `link` and sets the rest. */
struct throttle_turn {
	struct list link;
	uint32_t mount;
	void (*begin)(struct throttle_turn *turn);
};

void throttle_open(struct worker *w);
/* Somebody reads, and is taken to go on for `ms`. */
void throttle_note_reader(struct worker *w, uint64_t ms);
/* A reader has opened a file of which nothing is cached. */
void throttle_note_miss(struct worker *w);
bool throttle_has_readers(const struct worker *w);

/* Returns true if the turn is taken at once; else `begin` comes when it is. */
bool throttle_take(struct worker *w, struct throttle_turn *turn);
/* A fetch of so many bytes was started in a turn. */
void throttle_fetched(struct worker *w, uint64_t bytes);
/* Ends the turn or the wait for it, if there is one.  Calls back nobody. */
void throttle_leave(struct worker *w, struct throttle_turn *turn);
