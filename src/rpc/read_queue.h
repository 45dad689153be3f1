/*
 * Limits the time that a server's loop spends reading in one iteration.
 *
 * A thousand connections may become readable at once, for example with the
 * workers' block reports.  Decrypting and decoding all of that in one iteration
 * would delay the timers, Raft and all replies.  So when a slice of time is
 * used up, further connections wait in order of arrival.
 */
#pragma once

#include "runtime/loop.h"

#define READ_SLICE_US 10000 /* plus at most one connection's read */

struct read_queue {
	/* private */
	struct loop *loop;
	void (*read)(struct list *link);
	struct list waiting;
	uint64_t spent_us; /* of the current slice */
	struct timer timer;
};

/* `read` gets the link of the connection whose turn it is. */
void read_queue_init(struct read_queue *q, struct loop *loop,
		     void (*read)(struct list *link));
void read_queue_close(struct read_queue *q);

/* Calls `read` now or in a later iteration.  `link` must be initialized.  It is
 * not empty while the connection waits, and list_remove() cancels the wait. */
void read_queue_submit(struct read_queue *q, struct list *link);
/* Starts a new slice.  Call when the loop has sent its output. */
void read_queue_refill(struct read_queue *q);
