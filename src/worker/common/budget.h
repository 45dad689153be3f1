/*
 * Divides the worker's share of memory.limit among its buffers, and makes reads
 * wait when their part is used up.
 *
 * One eighth, and at least 16 MiB, is for the buffers of reads.  The rest is
 * for the buffers of fetches, counted from the start of a fetch until its last
 * reference is dropped.  A fetch never needs a read buffer, so the two kinds
 * cannot deadlock.  Each activity that may keep fetch buffers for a long time
 * is limited to a fraction of the fetch memory:
 *
 *	sources, which may hang   1/2, and one mount half of that (fair_queue.h)
 *	replies to slow clients   1/4; beyond that, replies are copied
 *	uploads to a storage      1/2, and one mount half of that
 *	extra parts of uploads    the same, while 1/4 of all stays free
 *	read-ahead                1/3
 *	prefetch requests         1/5
 *	writes to the disks       no fetch starts while 3/8 wait for a disk;
 *	                          if the disks hang, caching stops
 *	uncached ranges           discarded when a fetch needs the memory, up
 *	                          to a second later if they are being read
 *
 * A source is a storage or a peer that a fetch reads from.  An uncached range
 * is fetched data that is only in memory, because it was not written to the
 * cache.
 *
 * Sizes are in bytes.  Runs on the worker's loop, except where noted.
 */
#pragma once

#include "runtime/loop/loop.h"
#include "worker/common/fair_queue.h"

/* Limits on the buffers of fetches; see struct worker_options. */
struct fetch_limits {
	uint64_t max_fetching, max_kept, max_filling, max_ahead;
};

struct budget {
	struct fetch_limits limits, given;
	/* Buffers of fetches and uploads.  Their owners add to `held`. */
	uint64_t held, max_held;
	uint64_t first_max_held; /* before any budget_resize() */
	/* Of `held`: what uploads have beyond their part since it has shrunk.
	 * It does not count against fetches. */
	uint64_t overdrawn;

	struct mutex mutex; /* protects `reads` */
	struct shares reads;
	bool granting; /* A caller up the stack is waking the waiting reads. */
};

/* The buffer of one read.  Embed it and zero it. */
struct read_buffer {
	char *at; /* NULL until the memory is granted */
	size_t len;
	struct share_wait share;
	void (*granted)(struct read_buffer *b);
};

/* Divides `memory`, or the default amount if that is 0.  Limits that are 0 are
 * derived from it. */
void budget_open(struct budget *budget, uint64_t memory,
		 const struct fetch_limits *limits);
/* Divides another amount.  Copies of the limits do not change. */
void budget_resize(struct budget *budget, uint64_t memory);
void budget_close(struct budget *budget);

/* Returns true if `b` has its `len` bytes now.  Otherwise `granted` is called
 * when it has them.  Reads that can stall for the same reason pass the same
 * `party` (see fair_queue.h). */
bool read_buffer_take(struct budget *budget, struct read_buffer *b,
		      uint64_t party, size_t len);
/* Frees the buffer or cancels the wait.  Does nothing if read_buffer_take() was
 * never called. */
void read_buffer_close(struct budget *budget, struct read_buffer *b);

/* The same for any thread.  The first does nothing if the read would have to
 * wait, and the second if another read is waiting.  read_buffer_close() must
 * follow in any case. */
bool read_buffer_try_take(struct budget *budget, struct read_buffer *b,
			  uint64_t party, size_t len);
void read_buffer_try_close(struct budget *budget, struct read_buffer *b);
/* For any thread: whether no party at all could get `len` bytes now. */
bool read_buffers_are_exhausted(struct budget *budget, size_t len);
