/*
 * The guard stands between restricted callers (clients and users) and the
 * leader's handlers.
 *
 * It has one rule per call, and refuses a call that has none.  A rule checks
 * the request by core/namespace/security/access.h, and removes from the reply
 * what the caller must not see.  The handlers therefore need not know who
 * calls.  Calls of administrators and workers do not pass through here.  Runs
 * on the master's loop.
 */
#pragma once

#include "master/state/term.h"

/* Serves the leader's call `number` by `handler`, if its rule allows that. */
void guard_admit(struct term *t, struct rpc_call *call, unsigned number,
		 const void *request, rpc_handler handler);

bool guard_has_rule(unsigned number);

/* Frees master.guard_peers, which the guard allocates when it is first needed.
 * Accepts NULL. */
struct guard_peers;
void guard_peers_free(struct guard_peers *peers);
