/*
 * How many connections a client has to one server.
 *
 * One TCP connection is one core's work at each end and takes one path through
 * the network.  But where the link is the limit, more connections only take a
 * greater share of it from others.  So their number doubles only while each
 * carries more than 1 Gbit/s.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define LANES_MAX       16
#define LANES_WINDOW_MS 100
#define LANES_BYTES     (UINT64_C(16) << 20) /* a connection and window */

/* All zero at first. */
struct lanes_meter {
	uint64_t since_ms, bytes;
};

/* `bytes` have come over one of `n` connections: how many there shall be, of
 * which the server takes `most`. */
unsigned lanes_wanted(struct lanes_meter *m, uint64_t now_ms, size_t bytes,
		      unsigned n, unsigned most);
