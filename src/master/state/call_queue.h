/*
 * Runs the leader's calls in short slices, so that a burst delays neither Raft
 * nor other clients for long.
 *
 * A call runs at once if the loop iteration is still short and none of its kind
 * waits.  Otherwise it is queued.  Each iteration then gives every kind a slice
 * of time, in which the connections take turns.  So renewals and heartbeats
 * wait for no other kind, and a lookup does not wait for a thousand listings.
 *
 * The calls of one kind on one connection keep their order.  A renewal may
 * overtake a queued change, but no invalidation: that exists only once the
 * change is applied, and the reply to a renewal has all that exist.
 *
 * A queued call that its caller has given up is dropped.  It could otherwise
 * run after later calls of that caller's next process, and undo them.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "rpc/server.h"
#include "runtime/loop/loop.h"

/* In the order in which they get their slices. */
enum call_kind { CALLS_LIVENESS, CALLS_ORDINARY, CALLS_LISTING, CALL_KINDS };

struct call_queue {
	/* Set by the owner. */
	struct loop *loop;
	void (*dispatch)(void *owner, struct rpc_call *call, const void *req,
			 rpc_handler handler);
	void *owner;

	/* private */
	struct kind_queue {
		struct list turns; /* of the connections with waiting calls */
		struct map by_connection;
	} kinds[CALL_KINDS];
	struct timer slice;
};

/* The owner's fields are set, the others zero. */
void call_queue_init(struct call_queue *q);

/* Dispatches the call, before this returns or later. */
void call_queue_add(struct call_queue *q, struct rpc_call *call,
		    const void *req, rpc_handler handler);

/* Dispatches all waiting calls now.  An empty queue holds no memory. */
void call_queue_flush(struct call_queue *q);
