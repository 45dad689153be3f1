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

struct fetch;
struct worker;

struct budget {
	uint64_t held, max_held; /* buffers of fetches */
	uint64_t sending;        /* those of them that answers are sent from */
	uint64_t disk_ms; /* when a fill ended last, or the only one began */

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

/* Also sets those limits of the worker's options that are 0. */
void budget_open(struct worker *w);
void budget_close(struct worker *w);

/* Whether there is memory for another fetch, and disks keep up or hang. */
bool budget_admits_fetch(const struct worker *w);
/* Forgets kept ranges until there is memory for another fetch, if it can. */
void budget_make_room(struct worker *w);
/* Whether disks hang with all the memory that fills may have; those that
 * somebody has `ordered`, by a pin or a load, may have twice as much. */
bool budget_disks_hang(const struct worker *w, bool ordered);

/* Whether an answer may be sent from the buffer of `fetch`, which then stays
 * until budget_sent(). */
bool budget_send(struct fetch *fetch);
void budget_sent(struct fetch *fetch);

/* Returns true if `b` has its `len` bytes now; else `granted` is called when it
 * has.  Reads that the same thing may hold up name the same `party`. */
bool read_buffer_take(struct worker *w, struct read_buffer *b, uint64_t party,
		      size_t len);
/* Gives it back, or ends the wait, or does nothing if it was never taken. */
void read_buffer_close(struct worker *w, struct read_buffer *b);
