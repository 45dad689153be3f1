/*
 * Checks the calls of restricted callers (clients and users) before a worker's
 * handlers get them.  A call for which guard.c has no rule is denied.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "rpc/server.h"

struct worker;

struct guard {
	struct credential *credential; /* has the ticket keys; may be NULL */
	struct map sessions; /* struct guard_session, by session number */
};

/* Passes a restricted caller's request to `handler`, or answers the call
 * itself.  `number` is an enum worker_call. */
void guard_serve(struct worker *w, struct rpc_call *call, unsigned number,
		 const void *request, rpc_handler handler);

void guard_session_ended(struct guard *g, const struct rpc_session *s);
void guard_close(struct guard *g);
