/*
 * Limits the number of concurrent HTTP requests to a storage.
 *
 * Each request takes a slot.  limit.h adapts the number of slots; this module
 * exports it as a metric and logs reductions.  A lower limit applies until the
 * server's host name has been resolved.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "ufs/http/limit.h"

struct http_slots {
	struct limit limit;

	/* private */
	unsigned taken;
	unsigned first; /* limit until the host name is resolved */
	bool answered;  /* a response has arrived, so the name is resolved */
	char *name;     /* of the storage */
	uint64_t logged_ms;
};

struct http_config;

void http_slots_init(struct http_slots *s, const struct http_config *c);
void http_slots_close(struct http_slots *s); /* no slot may be in use */

/* Takes a slot, or returns false if the request must wait.  `by_name` is true
 * if its URL has a host name rather than an IP address. */
bool http_slots_take(struct http_slots *s, bool by_name);

/* The outcome of a request that was sent.  Times are from the loop's clock. */
struct http_outcome {
	enum {
		HTTP_ANSWERED,
		HTTP_WRITTEN,
		HTTP_REFUSED,
		HTTP_INCONCLUSIVE
	} what;
	bool answered; /* a response began to arrive */
	uint64_t sent_ms;
	uint32_t wait_us; /* time to the first byte of the response */
	bool held;        /* other requests waited for a slot meanwhile */
};

void http_slots_release(struct http_slots *s, uint64_t now_ms,
			const struct http_outcome *o);
