/*
 * Decides how many requests the loads of one worker may have in flight to a
 * storage that readers use too.
 *
 * A distant storage needs more parallel requests for the same throughput, so
 * the limit grows with its latency.  But latency also rises when requests
 * queue, and more requests would then only delay the readers.  So the base
 * latency is measured only at the minimum limit, and the limit settles where
 * requests take at most a quarter longer than that.
 *
 * The limit changes once per round, which is as many requests as it allows.
 */
#pragma once

#include <stdint.h>

enum {
	LOAD_LIMIT_MIN = 16,
	LOAD_LIMIT_MAX = 128,
	LOAD_LIMIT_PER_MS = 2, /* of base latency: 2,000 requests a second */
};

struct load_limit {
	unsigned requests; /* the limit */
	uint64_t round;    /* never 0 */

	/* private */
	uint64_t base_us;
	uint64_t total_ms; /* of the round's `samples` */
	unsigned samples;
};

void load_limit_init(struct load_limit *l);
/* A request has taken `ms`.  It began in `round`, within that round's limit. */
void load_limit_note(struct load_limit *l, uint64_t round, uint64_t ms);
