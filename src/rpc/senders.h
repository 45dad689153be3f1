/*
 * Further loops that do nothing but send.
 *
 * Nearly all that a cached read costs is in flushing a send queue: opening the
 * file, comparing checksums, sendfile.  A loop that is busy with that lends
 * whole queues to senders, each a thread that flushes one after the other and
 * gives them back.  Requests and all that is known about them stay on the loop,
 * so nothing else needs a lock.
 *
 * A sender is started when all others have work.  A loop with little to send
 * keeps its queues, which saves two wake-ups each.
 */
#pragma once

#include "rpc/send_queue.h"

struct senders;

/* A queue on its way to a sender and back.  The caller's memory. */
struct send_job {
	struct send_queue *queue;
	/* On the loop, with what send_queue_flush() has returned. */
	void (*done)(struct send_job *job, int code);

	/* private */
	struct senders *senders;
	unsigned sender;
	uint64_t took_us;
	struct task task;
};

struct senders *senders_new(struct loop *loop, unsigned most,
			    unsigned busy_percent);
/* Waits for the threads.  Jobs that are left end on the loop, those that did
 * not begin with -ECANCELED. */
void senders_close(struct senders *s);

/* As send_queue_flush(), or -EINPROGRESS: the queue is a sender's until `done`.
 * `more`: the loop has other queues to flush. */
int senders_flush(struct senders *s, struct send_job *job, bool more);
