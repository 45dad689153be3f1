/*
 * The receiving side of a chain broadcast, in which a large file that several
 * hosts read at the same time is forwarded from worker to worker.
 *
 * A fetch asks the block's home worker for its range.  The home either sends
 * it, or names the worker that received the range last (replicas/broadcast.h).
 * The range is requested in small parts, so that each worker can forward its
 * beginning while the rest is still arriving.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct fetch;

/* What is shorter is sent to each. */
#define PASSING_LEAST (UINT64_C(8) << 20)

enum passing_step {
	PASSING_NOT_ASKED,
	PASSING_ASKS,      /* the home, whom to ask */
	PASSING_FOLLOWS,   /* the worker that the home has named */
	PASSING_FROM_HOME, /* it had to be the home */
	PASSING_OVER,      /* others are asked, as for any range */
};

/* Whether the fetch gets its bytes this way; source_go_on() comes if that
 * fails. */
bool passing_ask(struct fetch *fetch);
