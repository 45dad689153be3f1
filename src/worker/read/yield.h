/*
 * Pauses clients' reads of a file while another worker replicates it over a
 * saturated network link.
 *
 * A replica is made because the holder's link is saturated, but must cross that
 * same link.  TCP gives a connection that joins a full queue far less than a
 * fair share: about 1/40 next to eight readers.  So when a worker requests a
 * file whose replies are slow to send, new reads of that file from other hosts
 * pause, and the queue drains.
 *
 * The pause ends when the worker has received its range, and lasts at most a
 * few recent reply times.  Readers then run for at least as long as the pause
 * took.  Reads of other files, and from this host, never pause.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "runtime/loop.h"

/* Faster replies do not indicate a saturated link. */
#define YIELD_MIN_MS 50
#define YIELD_MAX_MS 4000
/* Length of a pause, in reply times.  One drains the queue, and the rest is for
 * the replica. */
#define YIELD_REPLIES 4
#define YIELD_SLOTS   64

struct yield {
	struct loop *loop;
	/* The slowest recent reply for each file, hashed by id. */
	struct slow_reply {
		uint64_t file, took_ms, at_ms;
	} slow[YIELD_SLOTS];
	uint64_t file; /* the file whose reads are paused, or 0 */
	/* Start of this pause, and earliest start of the next. */
	uint64_t begun_ms, not_before_ms;
	struct list waiting; /* struct yield_wait */
	struct timer end;
};

struct yield_wait {
	struct list link; /* list_remove() cancels the wait at any time */
	void (*done)(struct yield_wait *wait);
};

void yield_init(struct yield *y, struct loop *loop);
/* No reader may still be waiting. */
void yield_stop(struct yield *y);

/* Records how long it took to send a reply to a client on another host. */
void yield_note_reply(struct yield *y, uint64_t file, uint64_t took_ms);
/* A worker has requested bytes of the file. */
void yield_begin(struct yield *y, uint64_t file);
/* That worker has been sent the end of its range. */
void yield_end(struct yield *y, uint64_t file);
/* Returns true if a client may read the file now.  Otherwise `wait` completes
 * when it may. */
bool yield_admits(struct yield *y, uint64_t file, struct yield_wait *wait);
