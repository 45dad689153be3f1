/*
 * Shares this host's network link fairly between the connections that send
 * file contents, when that link is saturated.
 *
 * Linux lets each connection have about two packets in the host's transmit
 * queue, and sizes them by the shortest round-trip time that the connection has
 * seen: 64 KiB on an idle link, but a few KiB behind a full queue.  In a FIFO
 * queue, a connection that starts on a saturated link therefore gets a small
 * fraction of its share, and keeps it.  That is the connection of each new
 * replica of a hot file.
 *
 * When a connection starves like that, the fastest others are paced, for two
 * seconds at most.  The queue drains, and the starved connection takes the free
 * bandwidth and learns the real round-trip time.  The others never stop:
 * together they keep at least half of their rate, and most of it if they are
 * many.
 *
 * Nothing is limited at any other time.  An unsaturated link costs a few system
 * calls per second, whatever the number of connections.
 *
 * Runs on the transport's loop.
 */
#pragma once

#include "runtime/loop/loop.h"

#define LINK_SHARE_TICK_MS   250  /* between two samples */
#define LINK_SHARE_PACING_MS 2000 /* the longest time for one set of limits */
/* A connection that gained nothing from them is ignored for this long. */
#define LINK_SHARE_BACKOFF_MS 30000

struct link_share {
	struct loop *loop;
	struct list flows; /* the latest writer first */
	struct timer tick;
	uint64_t sampled_ms;
	uint64_t limit; /* bytes per second; 0: no flow is limited */
	uint64_t pacing_until_ms;
};

/* One connection.  All fields are private. */
struct link_flow {
	struct list link;
	int fd;
	uint64_t wrote_ms, ignored_until_ms;

	bool sampled;  /* `acked` is from the last tick */
	bool waiting;  /* most of its bytes in flight are in the host's queue */
	bool backlog;  /* it has unsent bytes */
	bool limited;  /* the kernel has a limit for it */
	bool favoured; /* the others are limited for it */
	unsigned starved_ticks;
	uint64_t acked;
	uint64_t rate, starved_rate; /* bytes per second */
};

void link_share_init(struct link_share *s, struct loop *loop);
/* No flow may be left. */
void link_share_close(struct link_share *s);

/* `f` must be zeroed. */
void link_flow_init(struct link_flow *f);
/* Call whenever file contents are written to the TCP socket `fd`. */
void link_share_note_write(struct link_share *s, struct link_flow *f, int fd);
/* Call before the socket is closed. */
void link_flow_close(struct link_flow *f);
