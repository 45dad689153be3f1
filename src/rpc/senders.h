/*
 * A pool of threads that send replies on behalf of a busy event loop.
 *
 * Almost all the cost of a cached read is in flushing the connection's send
 * queue: opening the file, verifying checksums, and encryption or sendfile.  A
 * busy loop hands whole queues to sender threads, which flush them and hand
 * them back. All request state stays on the loop, so nothing else needs a lock.
 *
 * A new sender starts when all existing ones are busy.  A lightly loaded loop
 * flushes its queues itself, which saves two wake-ups per flush.
 */
#pragma once

#include "rpc/send_queue.h"

struct senders;

/* The flush of one queue.  The caller owns the struct. */
struct send_job {
	struct send_queue *queue;
	/* Called on the loop with the result of send_queue_flush(). */
	void (*done)(struct send_job *job, int code);

	/* private */
	struct senders *senders;
	unsigned sender;
	uint64_t took_us;
	struct task task;
};

struct senders *senders_new(struct loop *loop, unsigned max,
			    unsigned busy_percent);
/* Joins the threads.  Remaining jobs complete on the loop, with -ECANCELED if
 * they had not started. */
void senders_close(struct senders *s);

/* Returns the result of send_queue_flush(), or -EINPROGRESS if a sender owns
 * the queue until `done`.  `more` is true if the loop has other queues to
 * flush. */
int senders_flush(struct senders *s, struct send_job *job, bool more);
