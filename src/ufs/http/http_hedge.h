/*
 * Sends a slow request a second time, on another connection.  The first
 * successful response wins, and the other request is cancelled.
 *
 * A *race* is a request with its possible hedge.  Its owner sees one request
 * and one response, as with http_submit().  hedge_policy.h decides when to
 * hedge.
 *
 * Everything runs on the storage's loop.
 */
#pragma once

#include "codec/text.h"
#include "ufs/http/hedge_policy.h"
#include "ufs/http/http_client.h"

/* The races of one client. */
struct http_hedger {
	/* private */
	struct loop *loop;
	struct http_client *client;
	const struct ufs_throttling *throttling; /* or NULL */
	unsigned stall_s;
	struct hedge_policy policy;
	struct list races;
	struct timer tick; /* runs while there is a race */
	uint64_t tick_ms;  /* when it is due */
};

/* It needs no closing once its races have ended. */
void http_hedger_init(struct http_hedger *h, struct http_client *client,
		      const struct http_config *c);

/* Zero it once.  It keeps its buffers for the next request. */
struct http_race {
	/* set by the caller before each start */
	struct http_req req;
	enum hedge_kind kind;
	uint64_t size;       /* of the transfer, or 0 if it is not known */
	bool holds_body;     /* It is a document, which is useless in part. */
	bool finds_missing;  /* A 404 is a success. */
	const bool *allowed; /* NULL, or no hedge is sent while it is false */
	/* The caller verifies the version, so all responses with the same
	 * standard headers have the same bytes. */
	bool is_versioned;
	/* NULL, or a header that names the version in place of the ETag. */
	const char *version_field;
	/* Is emptied if the hedge wins.  on_body() gets the body of a failure
	 * as it comes, and must keep it only here. */
	struct text *refusal;

	bool hedged; /* valid in done() */

	/* private */
	struct http_hedger *hedger; /* NULL: it is not running */
	struct list link;
	struct http_hedge *hedge;
	struct {
		void (*on_field)(struct http_req *r, const char *name,
				 const char *value);
		bool (*on_body)(struct http_req *r, const void *data,
				size_t len);
		void (*done)(struct http_req *r, int rv);
	} owner;
	struct http_response {
		struct text fields; /* names and values, each with its NUL */
		struct text body, location;
		uint64_t received;
		_Atomic uint64_t sent_ms; /* 0 while it waits in line */
		bool ended;
		int rv;
	} first;
	bool streams; /* The owner has got a part of the first response. */
	uint64_t crc; /* of that part, if nothing else identifies it */
	/* As it came.  The owner may complete the one in `req`. */
	struct http_answer streamed;
	bool is_decided, hedge_won, cancelled;
};

/* Like http_submit() for `r->req`, which must be safe to send twice, and must
 * have neither on_head() nor an upload with fill() or may_publish(). */
void http_race_start(struct http_hedger *h, struct http_race *r);
/* Like http_cancel(), also for an `r->req` that is not in a race. */
void http_race_cancel(struct http_race *r);
void http_race_close(struct http_race *r);
