/*
 * Decides how many parallel TCP connections (lanes) a client opens to one
 * server.
 *
 * A single connection is limited to one core at each end, and to one path
 * through the network.  But if the link is the bottleneck, more connections
 * only take bandwidth from other users.  The number of connections therefore
 * doubles only while each of them carries more than 1 Gbit/s.  If the round
 * trip is so long that TCP's window prevents that, all are opened at once.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define LANES_MAX       16
#define LANES_WINDOW_MS 100
#define LANES_BYTES     (UINT64_C(16) << 20) /* per connection and window */

/* Initialize to zero. */
struct lanes_meter {
	uint64_t since_ms, bytes;
	uint64_t trip_ms; /* 1 + the duration of the quickest call; or 0 */
};

/* Records the time from a call to its reply. */
void lanes_note_call(struct lanes_meter *m, uint64_t took_ms);
/* Records that `bytes` arrived on one of `n` connections.  Returns the number
 * of connections to use.  `most` is the number that the server accepts. */
unsigned lanes_wanted(struct lanes_meter *m, uint64_t now_ms, size_t bytes,
		      unsigned n, unsigned max);
