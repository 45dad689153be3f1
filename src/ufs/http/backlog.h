/*
 * Copes with a server that serves a limited number of connections, and leaves
 * further ones in its backlog until another is closed.
 *
 * A connection is *new* until its first response, and *kept* from then on.  A
 * new connection is *waiting* if it has been silent for far longer than kept
 * ones are, while the server answered others.  For each of those we close a
 * kept connection between two requests, and another whenever its silence has
 * doubled.  No request is repeated, so this also serves writes.
 *
 * A server that answers nothing may have stalled, or be full of our idle
 * connections.  We close just one as a *probe*, also at doubling intervals.
 *
 * Connections then count as *scarce* for a while.  Idle ones are closed, as
 * other processes may need their places.  The number of new connections at a
 * time is halved by each that had to wait, and grows with each that did not.
 * So mistaking a slow request for a full server costs only a few handshakes.
 *
 * It has no clock, timer or lock.  Times are in milliseconds.
 */
#pragma once

#include <stdint.h>

/* While connections are scarce, one that is idle for so long is closed. */
enum { BACKLOG_IDLE_MS = 500 };

enum backlog_state { BACKLOG_KEPT, BACKLOG_NEW, BACKLOG_WAITING };

/* Initialize to zero. */
struct backlog_request {
	enum backlog_state state;
	uint64_t again_ms; /* private: when its silence has doubled */
};

/* Initialize to zero. */
struct backlog {
	unsigned kept;        /* The caller counts them. */
	uint64_t answered_ms; /* when the last response ended */

	/* private */
	unsigned waiting;
	unsigned to_close;
	unsigned max_new;  /* while connections are scarce */
	uint64_t usual_ms; /* the mean silence before a response; 0: unknown */
	uint64_t scarce_until_ms;
	uint64_t next_probe_ms;
};

/* Returns the length of a silence that is unusual. */
uint64_t backlog_patience_ms(const struct backlog *b);
/* Call it a few times a second for each silent request whose connection may be
 * in the backlog.  Pass the `answered_ms` of the round before, so that a server
 * has time to catch up after a stall.  Returns true if a connection should now
 * be closed. */
bool backlog_note_silent(struct backlog *b, struct backlog_request *r,
			 uint64_t since_ms, uint64_t answered_ms,
			 uint64_t now_ms);
/* Call it for each request that ends, with the silence before its response, or
 * -1 if there was no response. */
void backlog_note_end(struct backlog *b, enum backlog_state state,
		      int64_t silence_ms, uint64_t now_ms);

/* Returns whether backlog_take_idle() may return true. */
bool backlog_wants_idle(const struct backlog *b, uint64_t now_ms);
unsigned backlog_max_requests(const struct backlog *b, uint64_t now_ms);
/* Returns true if the caller must close this idle connection. */
bool backlog_take_idle(struct backlog *b, uint64_t idle_since_ms,
		       uint64_t now_ms);
