/*
 * Reads the sending state of a TCP socket from the kernel, and limits its rate.
 *
 * Any thread may call these functions, also while another one sends.
 */
#pragma once

#include <stdint.h>

/* All amounts are bytes. */
struct tcp_flow_state {
	uint64_t acked;     /* since the connection was made */
	uint64_t unsent;    /* written, but not yet passed on by TCP */
	uint64_t in_flight; /* passed on, but not yet acknowledged */
	uint64_t queued;    /* in this host's queueing discipline or adapter */
	uint32_t rtt_us;    /* includes the time in that queue */
};

/* Values that the kernel does not report are 0. */
struct tcp_flow_state tcp_flow_state(int fd);

/* Has the kernel pace the socket at no more than `rate` bytes per second.  0
 * removes the limit.  Congestion control still applies below the limit. */
void tcp_flow_limit(int fd, uint64_t rate);
