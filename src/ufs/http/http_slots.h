/*
 * How many requests a storage is sent at once: as many as limit.h decides,
 * which is told to metrics and, when it falls, to the log; and few until the
 * name of the server is known.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "ufs/http/limit.h"

struct http_slots {
	struct limit limit;

	/* private */
	unsigned taken;
	unsigned first; /* to a server whose name is not known yet */
	bool answered;  /* its name is known by now */
	char *name;     /* of the storage */
	uint64_t told_ms;
};

struct http_config;

void http_slots_init(struct http_slots *s, const struct http_config *c);
void http_slots_close(struct http_slots *s); /* when none is taken */

/* Takes one for a request whose URL has a name or an address; false: it has to
 * wait. */
bool http_slots_take(struct http_slots *s, bool by_name);

/* What became of a request that was sent.  Times are the loop's. */
struct http_outcome {
	enum {
		HTTP_ANSWERED,
		HTTP_WRITTEN,
		HTTP_REFUSED,
		HTTP_SAYS_NOTHING
	} what;
	bool answered; /* something came */
	uint64_t sent_ms;
	uint32_t wait_us; /* until the first byte of its answer */
	bool held;        /* others waited for a slot meanwhile */
};

void http_slots_release(struct http_slots *s, uint64_t now_ms,
			const struct http_outcome *o);
