/*
 * Reads a byte range within one block (a piece of a larger read) from the
 * worker that serves the block.  If the read takes longer than usual, a hedged
 * read is sent to another worker, and the first reply wins.
 */
#pragma once

#include "cluster/call.h"
#include "core/policy/read_intent.h"

struct client;

#define PIECE_TRIES_MAX 3 /* the most workers that one request is sent to */

struct read_piece {
	/* Set by the caller, which keeps the struct valid until `done`.  `done`
	 * is called once, and never before piece_start() returns. */
	struct client *client;
	void *owner;
	uint64_t file, offset;
	uint32_t len;
	bool opens;                    /* see struct client_read */
	const _Atomic bool *unawaited; /* the same */
	struct read_intent intent;
	/* Returns where the `len` bytes go, the same each time. */
	char *(*buffer)(struct read_piece *p);
	/* `got` is less than `len` only at the end of the file. */
	void (*done)(struct read_piece *p, int code, const struct err *err);

	size_t got;
	uint32_t cached_by;     /* see struct client_read */
	uint64_t cached_to;     /* the same */
	uint32_t hint;          /* the same */
	bool missed, unsettled; /* the same */

	/* private */
	uint32_t wanted; /* length of the request in flight, from `got` on */
	bool cancelled;
	/* A checksum did not match.  From now on the worker verifies the data,
	 * instead of the client. */
	bool checksum_failed;
	struct cluster_call primary;
	bool primary_pending;
	uint64_t primary_ms; /* when the primary request was sent */
	struct hedge *hedge; /* NULL if no hedged read is in flight */
	bool hedge_won;      /* waiting for the cancelled primary to end */
	uint32_t tried[PIECE_TRIES_MAX]; /* workers tried so far */
	unsigned n_tried;
	struct timer promotion; /* runs if it was sent as `unawaited` */
	struct timer hedge_timer;
	size_t got_at_timer; /* bytes received when the timer was started */
	bool pinged;         /* the timer has fired once without progress */
};

/* How many of the `len` bytes at `offset` fit into one piece.  A piece never
 * crosses a block boundary. */
uint32_t piece_len(const struct client *c, uint64_t offset, size_t len);
void piece_start(struct read_piece *p);
void piece_cancel(struct read_piece *p);
