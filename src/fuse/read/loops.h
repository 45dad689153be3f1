/*
 * Further loops for the READs that workers answer.
 *
 * Such a READ costs two copies, out of a socket and into the kernel, and one
 * core makes some gigabytes of them a second.  So the first loop, which takes
 * all of the kernel's requests, hands reads to others, each a thread with a
 * client and connections of its own.  One more is used for each half of a core
 * that the loops keep busy.  The reads of one stretch of a file stay on one
 * loop, so that its worker sees one reader who goes in order.
 *
 * All functions are for the first loop.  The threads end with the process.
 */
#pragma once

#include "client/client.h"

struct loops;

struct loops_options {
	struct client *client;      /* of the first loop */
	const char *const *masters; /* They must stay. */
	unsigned most;              /* The first one counts. */
	bool always;                /* All are used, however idle they are. */
};

struct loops *loops_new(struct loop *first, const struct loops_options *o);

/* The caller's memory until `done`, all zero at first. */
struct loops_read {
	struct client_read read;
	/* `n` bytes have come.  On any loop. */
	void (*arrived)(struct loops_read *r, size_t n);
	/* At last, on the first loop, with the result of client_read(). */
	void (*done)(struct loops_read *r, ssize_t n);

	/* private */
	struct read_loop *on;
	struct task work, cancel;
	unsigned away; /* So many of these two have not come back. */
	ssize_t n;
};

void loops_read(struct loops *l, struct loops_read *r);
/* Once at most. */
void loops_cancel(struct loops_read *r);
