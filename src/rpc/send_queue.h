/*
 * What waits to be sent over one socket: many small writes go out in one
 * message, files by sendfile, descriptors with the first byte of their write.
 *
 * With TLS, the bytes and the files are read and encrypted in batches instead.
 */
#pragma once

#include <stdatomic.h>

#include "rpc/transport.h"

struct send_queue {
	struct mutex flushing; /* held while it reads `buf2` of any write */
	int fd;                /* non-blocking; -1: not yet */
	bool full;             /* the socket takes no more for now */
	bool tcp, corked;
	int error; /* Once it is set, nothing more is sent: bytes may be
		      missing. */
	struct list writes; /* not yet sent */
	struct list sent;   /* not yet told so */
	uint64_t done;      /* bytes of the first write that are sent */

	struct loop *loop; /* on which it is flushed */
	struct list deferred;
	void (*resumed)(struct send_queue *q); /* It needs another flush. */

	/* Any thread may set it.  A write whose `open` has not returned by then
	 * is withheld, and fails when the queue ends. */
	atomic_bool closing;
	struct list withheld;

	struct tls_stream
		*tls;          /* or NULL.  `done` counts encrypted bytes too */
	bool clear_payloads;   /* only `buf` of each write is encrypted */
	struct list encrypted; /* wholly in the output of `tls` */
};

void send_queue_init(struct send_queue *q, int fd);
void send_queue_push(struct send_queue *q, struct connection_write *w);
/* Counts, up to `most`, the waiting writes that are costly to send: those with
 * a file, or with a payload to encrypt. */
unsigned send_queue_costly(const struct send_queue *q, unsigned most);

/* Sends until there is nothing left, or no room in the socket (`full`), or an
 * error, which it returns.  Calls nothing back but `open`. */
int send_queue_flush(struct send_queue *q);

/* Queues a deferred write again, on the loop that was passed to its `open`.
 * Returns false if the connection has ended or left that loop.  The write is
 * then the owner's again. */
bool send_queue_resume(struct connection_write *w) MUST_CHECK;
/* Call this before the queue leaves its loop. */
void send_queue_disown_deferred(struct send_queue *q);

/* Calls `sent` of what has been sent; of all, with `code` for the rest.  The
 * queue may be pushed to inside. */
void send_queue_tell_sent(struct send_queue *q);
void send_queue_end(struct send_queue *q, int code);
