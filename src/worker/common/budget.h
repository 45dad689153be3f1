/*
 * How a worker spends its part of memory.limit, and who waits for a buffer.
 *
 * An eighth, 16 MiB at least, is for the buffers of reads.  The rest is for
 * those of fetches, from their turn until their last user has let go.  A fetch
 * never needs a buffer of a read, so neither kind waits for the other in a
 * circle.  Whatever may hold buffers of fetches for long gets only some:
 *
 *	sources, which may hang     a half, and one mount half of that: shares.h
 *	clients that take no bytes  a quarter; then answers are copied
 *	puts into under-storage     a half, and one mount half of that
 *	calls of fetch_ahead        a fifth
 *	disks                       no fetch begins while three eighths wait for
 *				    them; if they hang, no more is cached
 *	ranges that are kept        are forgotten when a fetch needs the room;
 *				    those being read up to a second later
 *
 * Sizes are in bytes.  On the worker's loop.
 */
#pragma once

#include <stdbool.h>

#include "runtime/loop.h"
#include "worker/common/shares.h"

/* Limits on the buffers of fetches; see struct worker_options. */
struct fetch_limits {
	uint64_t max_fetching, max_kept, max_filling, max_ahead;
};

struct budget {
	struct fetch_limits limits;
	/* Buffers of fetches and uploads.  Their owners add to `held`. */
	uint64_t held, max_held;

	struct shares reads;
	bool granting; /* A caller further up is waking the reads that wait. */
};

/* The buffer of one read.  Embed it, zeroed. */
struct read_buffer {
	char *at; /* NULL until it is granted */
	size_t len;
	struct share_wait turn;
	void (*granted)(struct read_buffer *b);
};

/* Divides `memory`, or the default amount if that is 0.  Limits that are 0 are
 * derived from it. */
void budget_open(struct budget *budget, uint64_t memory,
		 const struct fetch_limits *limits);
void budget_close(struct budget *budget);

/* Returns true if `b` has its `len` bytes now; else `granted` is called when it
 * has.  Reads that the same thing may hold up name the same `party`. */
bool read_buffer_take(struct budget *budget, struct read_buffer *b,
		      uint64_t party, size_t len);
/* Gives it back, or ends the wait, or does nothing if it was never taken. */
void read_buffer_close(struct budget *budget, struct read_buffer *b);
