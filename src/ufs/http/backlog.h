/*
 * Copes with a server that serves a limited number of connections, and leaves
 * further ones in its backlog until another is closed.
 *
 * A connection is *new* until its first response, and *kept* from then on.  A
 * new connection is *waiting* if it has been silent for far longer than kept
 * ones are.  For each of those we close a kept connection between two requests.
 * No request is repeated, so this also serves writes.
 *
 * Connections then count as *scarce* for a while.  Idle ones are closed, as
 * other processes may need their places.  The number of new connections at a
 * time is halved by each that had to wait, and grows with each that did not.
 * So mistaking a slow request for a full server costs only a few handshakes.
 *
 * It has no clock, timer or lock.  Times are in milliseconds.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* While connections are scarce, one that is idle for so long is closed. */
enum { BACKLOG_IDLE_MS = 500 };

enum backlog_state { BACKLOG_KEPT, BACKLOG_NEW, BACKLOG_WAITING };

/* Initialize to zero. */
struct backlog {
	unsigned kept; /* The caller counts them. */

	/* private */
	unsigned waiting;
	unsigned to_close;
	unsigned max_new;  /* while connections are scarce */
	uint64_t usual_ms; /* the mean silence before a response; 0: unknown */
	uint64_t scarce_until_ms;
};

/* Returns the length of a silence that is unusual. */
uint64_t backlog_patience_ms(const struct backlog *b);
/* Call it a few times a second, with the number of unusually silent requests in
 * each state.  If it returns true, the new ones among them are now waiting. */
bool backlog_note_silent(struct backlog *b, const unsigned silent[3],
			 uint64_t now_ms);
/* Call it for each request that ends, with the silence before its response, or
 * -1 if there was no response. */
void backlog_note_end(struct backlog *b, enum backlog_state state,
		      int64_t silence_ms);

bool backlog_is_scarce(const struct backlog *b, uint64_t now_ms);
unsigned backlog_max_requests(const struct backlog *b, uint64_t now_ms);
/* Returns true if the caller must close this idle connection. */
bool backlog_take_idle(struct backlog *b, uint64_t idle_since_ms,
		       uint64_t now_ms);
