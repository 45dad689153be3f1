/*
 * Decides when a slow request to a storage is hedged, that is, sent a second
 * time while the first is still running.
 *
 * A request is overdue when it has taken three times as long as nine in ten of
 * the latest requests of its kind and size, and at least a second.  It is then
 * hedged, unless the storage throttles, everything is slow, or hedges would
 * exceed 2 % of the requests plus a few.
 *
 * It has no clock, timer or lock: the caller passes the time.
 */
#pragma once

#include <stdint.h>

enum {
	HEDGE_AFTER_MS = 1000, /* at the earliest */
	HEDGE_SAMPLES = 32,
	HEDGE_SIZES = 6, /* up to 64 KiB, and then by factors of four */
};

enum hedge_kind { HEDGE_READ, HEDGE_LISTING, HEDGE_PART, HEDGE_KINDS };

/* A request that has been sent. */
struct hedge_request {
	enum hedge_kind kind;
	uint64_t size;     /* bytes to transfer, as far as is known */
	uint64_t received; /* of those */
	uint64_t sent_ms;
};

/* Initialize to zero. */
struct hedge_policy {
	/* private */
	struct hedge_samples {
		uint32_t ms[HEDGE_SAMPLES];
		unsigned n, next;
	} samples[HEDGE_KINDS][HEDGE_SIZES];
	int credit; /* in requests; the first few hedges make it negative */
	unsigned running;        /* hedges */
	uint64_t timely_sent_ms; /* the latest request that succeeded in time */
	uint64_t quiet_until_ms;
	uint64_t overdue_ms; /* what the last success took, if it was overdue */
};

/* Returns the time after which the request is overdue, or UINT64_MAX. */
uint64_t hedge_policy_limit_ms(const struct hedge_policy *p,
			       const struct hedge_request *r);
/* Whether the request is well on its way to being overdue, and no later one has
 * succeeded in time. */
bool hedge_policy_is_lagging(const struct hedge_policy *p,
			     const struct hedge_request *r, uint64_t now_ms);
/* Returns true if the caller must hedge the request now, and call
 * hedge_policy_end_hedge() later.  `lagging` counts all such requests. */
bool hedge_policy_begin_hedge(struct hedge_policy *p,
			      const struct hedge_request *r, uint64_t now_ms,
			      unsigned lagging);
void hedge_policy_end_hedge(struct hedge_policy *p);

/* Call for each success.  Of a request and its hedge, pass only the winner. */
void hedge_policy_note_success(struct hedge_policy *p,
			       const struct hedge_request *r, uint64_t now_ms);
/* The storage has refused a request as one too many. */
void hedge_policy_note_refusal(struct hedge_policy *p, uint64_t now_ms);
