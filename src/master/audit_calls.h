/*
 * The master's audit log (runtime/audit.h): a line for each call that
 * administers the cluster, and with audit.level "all" for each that changes the
 * namespace.  The master that leads writes it, when the call is answered.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "rpc/server.h"
#include "runtime/audit.h"

/* Before call `number` of LEADER_CALLS is served: its paths are those that hold
 * in `tree` now. */
void audit_call(struct audit *a, const struct namespace *tree, unsigned number,
		struct rpc_call *call, const void *request);
