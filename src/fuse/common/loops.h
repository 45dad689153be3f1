/*
 * Spreads READ requests over several event loops, if their data arrives from a
 * worker through a socket.
 *
 * Such a READ costs two copies, from a socket and into the kernel, which limits
 * one core to a few gigabytes per second.  So the first loop hands reads to
 * other loops.  Each is a thread with its own client and connections.  The
 * number of loops in use grows with their total CPU load, as
 * runtime/loop/loop_pool.h says.  Reads of the same 256 MiB of a file stay on
 * one loop, so that the worker sees one sequential reader, unless they are
 * striped.
 *
 * The first loop bounds the rate of a large host, so it does as little as
 * possible.  It reads nothing itself once four loops are in use, or for a
 * receiver (session/receivers.h).  It hands over the reads of one iteration
 * together, and several small files to the same loop, which saves wake-ups and
 * lets their calls share a frame.  The other loop replies to the kernel, and
 * returns successful reads in batches.
 *
 * Ownership: from the hand-over until it is returned, `read` and `n` belong to
 * the other loop, and everything else to the first.  A mutex orders the
 * accesses.
 *
 * Call all functions on or inside the first loop.  The threads run until the
 * process exits.
 */
#pragma once

#include "client/client.h"

struct loops;

struct loops_options {
	struct client *client;      /* of the first loop */
	const char *const *masters; /* must stay valid */
	unsigned most;    /* maximum number of loops, including the first */
	bool always;      /* Use all loops regardless of load. */
	bool send_writes; /* They also encrypt and send written data. */
};

struct loops *loops_new(struct loop *first, const struct loops_options *o);

/* The caller zeroes it, and keeps it allocated until `done`. */
struct loops_read {
	struct client_read read;
	bool striped; /* Its order does not matter, so any loop may take it. */
	/* May be NULL.  Called on any loop when `n` bytes have arrived. */
	void (*arrived)(struct loops_read *r, size_t n);
	/* Called last, on the first loop, with the result of client_read().
	 * After `arrived` that may take 10 ms. */
	void (*done)(struct loops_read *r, ssize_t n);

	/* private */
	struct read_loop *on;
	struct task work, cancel;
	unsigned outstanding; /* how many of these two tasks are outstanding */
	ssize_t n;
};

void loops_read(struct loops *l, struct loops_read *r);
/* Call it at most once per read. */
void loops_cancel(struct loops_read *r);
/* Runs a task that copies `bytes` on another loop.  False: there is none. */
bool loops_offload(struct loops *l, struct task *t, task_fn run,
		   size_t bytes) MUST_CHECK;

enum { SMALL_FILE_MAX = 1 << 20 }; /* bytes */
