/*
 * The interface between a fetch and a source of its bytes.  ../sources.c lists
 * the sources in the order in which they are tried.
 *
 * A source fills the gap in the fetch's buffer (fetch_gap()).  It may report
 * progress, and then reports exactly one of arrival, a miss and a failure,
 * perhaps before `start` returns.  It never sets the fetch's state or starts
 * another source.  The fetch may have been freed when the last report returns.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "rpc/client.h"

/* After this many misses the fetch fails, and its readers retry. */
#define SOURCE_MISSES_MAX 8

struct fetch;

struct source {
	/* Chooses a place to try, and may record it as tried.  Returns false if
	 * there is none.  Otherwise `start` follows at once. */
	bool (*choose)(struct fetch *fetch);
	void (*start)(struct fetch *fetch);
	/* Makes the last report come soon.  `fetch->cancelled` is already set.
	 * NULL if the source has no request that can be cancelled. */
	void (*cancel)(struct fetch *fetch);
	/* After its miss, the search continues with the next source instead of
	 * the first, until the file moves. */
	bool is_tried_once;
};

/* The draft or the path that was tried last. */
struct tried_location {
	unsigned moves;     /* file->moves at that time */
	unsigned misses;    /* locations that failed */
	bool at_next;       /* The path is the file's next_path. */
	bool staged;        /* It was a draft. */
	struct err *missed; /* why the bytes were not there */
};

/* A source's call to another worker.  A fetch has at most one in flight. */
struct source_call {
	struct rpc_pending pending;
	uint32_t worker; /* still valid after the reply */
	bool in_flight;
};

/* A source reports to fetches.c through `fetch->report`. */
struct source_reports {
	/* The first `got` bytes of the buffer have arrived. */
	void (*progress)(struct fetch *fetch, size_t got);
	/* All bytes have arrived. */
	void (*arrived)(struct fetch *fetch);
	/* Another source must supply the rest.  `err` is NULL if a cache lacks
	 * the bytes.  Otherwise it says why they are not at the file's own
	 * location, and the master is asked for a new one (../relocate.h). */
	void (*missed)(struct fetch *fetch, const struct err *err);
	/* Fails the fetch, without trying another source. */
	void (*failed)(struct fetch *fetch, int code, const struct err *err);
	/* Drops a reference.  A source takes one with fetch_get() if it reports
	 * a failure while its request still uses the buffer. */
	void (*release)(struct fetch *fetch);
};

/* Call before sending `fetch->call.pending`, and first in its callback. */
void source_call_begin(struct fetch *fetch, uint32_t worker);
struct fetch *source_call_end(struct rpc_pending *p);
/* Does nothing unless a call is in flight. */
void source_call_cancel(struct fetch *fetch);
