/*
 * Decides how many requests one storage is sent at once: as many as it takes
 * without queueing them.
 *
 * The limit grows with each response while it holds requests back.  It doubles
 * in a round trip until it is first lowered, and then grows by a sixteenth.  It
 * is halved when requests are refused or lost (SlowDown, 5xx, timeouts, broken
 * connections), and lowered by an eighth when they queue.  Responses to
 * requests that were sent under an earlier limit do not lower it again.
 *
 * A queue delays nearly every request, and a spread of latencies does not.  The
 * *usual* latency is the least mean of a round of responses in the last minute.
 * A response is *late* if it exceeds that by three quarters, and by 100 ms.
 * Requests queue if more than seven in eight are late, for a whole round trip.
 * A response that takes a multiple of that time counts as several, so a long
 * queue is found even if many requests overtake it.  A wide spread around a
 * mean of 350 ms or more can look the same, and then lowers the limit for a
 * while.
 *
 * A queue does not take the limit below a floor, since the storage itself may
 * have become slower.  Until the limit reaches that floor or its maximum, the
 * usual latency does not expire.  After a minute, the limit drops to the
 * floor to measure it again, and then grows by a quarter until it is nearly
 * back.
 *
 * Pure.  The caller counts the requests in flight.  Times are in milliseconds
 * of any clock.
 */
#pragma once

#include <stdint.h>

struct limit {
	unsigned min, max; /* its owner's bounds, min >= 1 */
	unsigned now;      /* may be in flight */

	/* private */
	unsigned credit;     /* towards one more */
	bool steady;         /* the fast beginning is over */
	uint64_t lowered_ms; /* what was sent before does not count */
	struct limit_round {
		unsigned length, responses;
		uint64_t sum_us;
	} round;
	/* The least mean of a round in this window, and in the last one. */
	uint64_t least_us, before_us;
	uint64_t window_ms;   /* when this window began */
	bool has_queued;      /* since the limit was last at `max` */
	unsigned probed_from; /* the limit to return to after that drop, or 0 */
	unsigned lateness;
	uint64_t timely_ms; /* when `lateness` last showed no queue */
};

enum limit_change { LIMIT_SAME, LIMIT_MORE, LIMIT_SLOW, LIMIT_REFUSED };

void limit_init(struct limit *l, unsigned min, unsigned first, unsigned max);

/* An answer began to come `wait_us` after its request was sent at `sent_ms`;
 * `held`: others had to wait for a place meanwhile. */
enum limit_change limit_answered(struct limit *l, uint64_t now_ms,
				 uint64_t sent_ms, uint32_t wait_us, bool held);
/* It was refused, or no answer came. */
enum limit_change limit_refused(struct limit *l, uint64_t now_ms,
				uint64_t sent_ms);

/* A write was answered.  How long it took cannot be compared with reads. */
enum limit_change limit_written(struct limit *l, bool held);
