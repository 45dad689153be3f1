/*
 * The leader lease: lets the leader answer from its own copy of the namespace
 * without returning stale data.
 *
 * A leader that was partitioned or paused may have been replaced without
 * knowing it.  That is impossible while a majority of the voters has recently
 * acknowledged it, because a follower does not vote within the election timeout
 * after it heard from its leader.  A call that arrives while the lease is
 * expired waits until it is renewed.  doc/development/architecture.md explains
 * why this makes reads linearizable.
 *
 * This is unrelated to the clients' metadata leases (master/leases/).  Runs on
 * the master's loop.
 */
#pragma once

#include "master/quorum/roster.h"
#include "rpc/server.h"
#include "runtime/loop/timers.h"

struct leader_lease {
	/* Set by the owner. */
	struct loop *loop;
	const struct roster *roster;
	/* Whether this master considers itself leader and accepts calls. */
	bool (*leads)(void *owner);
	/* Must run `handler` if leads() is true, and else fail the call. */
	void (*dispatch)(void *owner, struct rpc_call *call, const void *req,
			 rpc_handler handler);
	void *owner;

	/* private */
	uint64_t followed_ms; /* a majority followed us at or after this time */
	struct list waiting;
	struct timer poll;
};

/* The owner's fields are set, the others zero. */
void leader_lease_init(struct leader_lease *l);

/* Dispatches the call as soon as the lease is valid or leadership is lost,
 * which may be before this returns. */
void leader_lease_admit(struct leader_lease *l, struct rpc_call *call,
			const void *req, rpc_handler handler);

/* Recomputes the lease and dispatches waiting calls.  Call it when a follower
 * has acknowledged the leader, and when leads() changes. */
void leader_lease_update(struct leader_lease *l);
