/*
 * Reads a byte range within one block (a piece of a larger read) from the
 * worker that serves the block.  If the read takes longer than usual, a hedged
 * read is sent to another worker, and the first reply wins.
 */
#pragma once

#include "cluster/call.h"

struct client;

#define PIECE_ASKED 3 /* the most workers that one request is sent to */

struct piece {
	/* Set by the caller, which keeps the struct valid until `done`.  `done`
	 * is called once, and never before piece_start() returns. */
	struct client *client;
	void *owner;
	uint64_t file, offset;
	uint32_t len;
	char *buf;
	/* `got` is less than `len` only at the end of the file. */
	void (*done)(struct piece *p, int code, const struct err *err);

	size_t got;
	uint32_t cached_by; /* see struct client_read */

	/* private */
	uint32_t wanted; /* length of the request in flight, from `got` on */
	bool cancelled;
	/* A checksum did not match.  From now on the worker verifies the data,
	 * instead of the client. */
	bool came_wrong;
	struct cluster_call first;
	bool first_asked;
	uint64_t first_ms;     /* when the primary request was sent */
	struct second *second; /* NULL if no hedged read is in flight */
	bool second_won;       /* waiting for the cancelled primary to end */
	uint32_t asked[PIECE_ASKED]; /* workers tried so far */
	unsigned n_asked;
	struct timer late;
	size_t late_got; /* bytes received when the timer was started */
	bool looked;     /* the timer has fired once without progress */
};

/* How many of the `len` bytes at `offset` fit into one piece.  A piece never
 * crosses a block boundary. */
uint32_t piece_len(const struct client *c, uint64_t offset, size_t len);
void piece_start(struct piece *p);
void piece_cancel(struct piece *p);
