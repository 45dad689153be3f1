/*
 * On a full link, clients that read a file yield to a worker that copies it.
 *
 * A copy is made because the link of its holder is full, and has to cross that
 * link.  TCP gives a connection that joins a full queue far less than an equal
 * share, a fortieth beside eight readers.  So when a worker asks for a file
 * whose answers are slow to leave, new reads of it by other hosts pause, and
 * the queue drains.
 *
 * A pause ends when the worker has been sent its range.  It is no longer than
 * a few answers have lately taken, and readers then get as much time as it
 * took.  Other files, and readers on this host, never pause.
 *
 * On the worker's loop.
 */
#pragma once

#include "runtime/loop.h"

#define YIELD_LEAST_MS                                        \
	50 /* an answer that leaves sooner shows no full link \
	    */
#define YIELD_MOST_MS 4000
/* The queue takes as long as one answer to drain; the rest is the copy's. */
#define YIELD_ANSWERS 4
#define YIELD_SLOTS   64

struct yield {
	struct loop *loop;
	/* The slowest recent answer for a file, in a slot by its id. */
	struct slow_answer {
		uint64_t file, took_ms, at_ms;
	} slow[YIELD_SLOTS];
	uint64_t file;                    /* whose readers pause; 0: none do */
	uint64_t begun_ms, not_before_ms; /* of this pause, and the next one */
	struct list waiting;              /* struct yield_wait */
	struct timer end;
};

struct yield_wait {
	struct list link; /* list_remove() ends the wait at any time */
	void (*done)(struct yield_wait *wait);
};

void yield_init(struct yield *y, struct loop *loop);
/* Nobody waits any more. */
void yield_stop(struct yield *y);

/* An answer to a client on another host has taken so long to leave. */
void yield_note_answer(struct yield *y, uint64_t file, uint64_t took_ms);
/* A worker asks for bytes of the file. */
void yield_begin(struct yield *y, uint64_t file);
/* It has been sent the last ones of its range. */
void yield_end(struct yield *y, uint64_t file);
/* Whether a client may read the file now; else `wait` is told when. */
bool yield_admits(struct yield *y, uint64_t file, struct yield_wait *wait);
