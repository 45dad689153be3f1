/*
 * Read-ahead streams.  A stream fetches in parallel the ranges ahead of one run
 * of reads (core/policy/access_pattern.h), and holds their buffers until the
 * reader has passed them.  So each byte is fetched once, even if the store
 * refuses it and the reader is slow.
 *
 * A stream may hold half of the read-ahead memory that the others leave, so
 * busy streams end up with equal shares.  While more than half of that memory
 * is in use, and the cache has spare room, a range is held only until it is
 * cached.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "runtime/loop/loop.h"
#include "worker/readahead/readahead.h"

#define STREAM_FIRST_WINDOW (4 * ACCESS_UNIT)

struct fetch;

struct streams {
	struct list all; /* least recently read first */
	unsigned n;
	struct list blocked; /* those that wait for fetches to end */
	struct timer resume;
	uint64_t reads; /* counts the reads that had read-ahead advised */
	/* Counts the reads that ended a long pause, and times the latest. */
	uint64_t returns, pause_ms;
};

void streams_init(struct fetcher *fetcher);
/* Returns the number of bytes that may be held ahead of a run. */
uint64_t streams_share(const struct file *f, uint64_t run);
/* Starts, advances or ends the stream of a read's run.  The same read may be
 * reported more than once. */
void streams_follow(struct file *f, const struct readahead_read *read,
		    bool served);
/* Returns whether a forward stream is at `offset`, or has just passed it. */
bool streams_are_near(const struct file *f, uint64_t offset);
/* Starts a stream whose reader has not arrived yet. */
void streams_expect(struct file *f, const struct access_advice *advice,
		    uint64_t window);
/* Records the duration of a fetch that has just completed. */
void streams_note_arrival(const struct fetch *fetch);
/* A fetch has ended, so blocked streams may continue.  Starts no fetch before
 * it returns. */
void streams_note_room(struct fetcher *fetcher);
/* Records whether the store has taken a fetch. */
void streams_note_outcome(const struct fetch *fetch, bool cached);
/* Frees memory by ending the stream that has been idle the longest.  Returns
 * false if all have been read recently. */
bool streams_end_idle(struct fetcher *fetcher);
/* Ends all streams.  Their fetches continue. */
void streams_stop(struct fetcher *fetcher);
