/*
 * Publishes the trust state (TRUST in wire/security.h).
 *
 * Every master builds it from its own copy of the namespace, and applies it to
 * its own credential.  The leader also answers the `trust` calls with it.  Its
 * version is a hash of its content, so a new leader has nothing to send.  Runs
 * on the master's loop.
 */
#pragma once

#include "master/journal/journal.h"
#include "master/security/key_reports.h"
#include "rpc/server.h"
#include "runtime/loop/timers.h"

/* The inputs of the state.  It is rebuilt only when one of them changes. */
struct trust_inputs {
	uint64_t subjects, users, keys, credential;
};

struct trust_publisher {
	/* Set by the owner. */
	struct loop *loop;
	struct journal *journal;
	struct credential *credential; /* or NULL */
	uint64_t grace_ms;

	struct key_reports reports; /* of the callers */

	/* private */
	struct trust_state state; /* its arrays are in `zone` */
	msgpack_zone *zone;
	struct trust_inputs inputs;
	struct list polls; /* struct trust_poll */
	struct timer wake, check;
};

/* The owner's fields are set, and the others zero. */
void trust_publisher_start(struct trust_publisher *p);
/* Fails the waiting calls with -ESHUTDOWN. */
void trust_publisher_stop(struct trust_publisher *p);
void trust_publisher_close(struct trust_publisher *p);

/* Call when the namespace may have changed.  It is cheap if nothing has. */
void trust_publisher_update(struct trust_publisher *p);

/* Returns the part of the state that `role` may see.  It is valid until the
 * next update. */
struct trust_state trust_publisher_state(struct trust_publisher *p,
					 enum principal_role role);

/* Serves a `trust` call. */
void trust_publisher_poll(struct trust_publisher *p, struct rpc_call *call,
			  const struct trust_request *req);
/* Fails the waiting calls with ERR_NOT_LEADER. */
void trust_publisher_follow(struct trust_publisher *p);
