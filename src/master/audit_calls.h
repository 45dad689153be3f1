/*
 * Writes the master's audit log (runtime/report/audit.h).
 *
 * Each administrative call, deletion and change of permissions gets one line.
 * With audit.level "all", so does each other call that changes the namespace.
 * The leader writes the line when it answers the call.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "rpc/server.h"
#include "runtime/report/audit.h"

/* Call before serving call `number` of LEADER_CALLS, because inode numbers are
 * resolved to paths in `tree` now. */
void audit_call(struct audit *a, const struct namespace *tree, unsigned number,
		struct rpc_call *call, const void *request);

/* Call before refusing a call that the caller's role may not make.  Every such
 * call is logged.  Without `tree` or `request`, only its name is. */
void audit_refusal(struct audit *a, const struct namespace *tree,
		   const struct rpc_method *method, struct rpc_call *call,
		   const void *request);

/* Call on every master after `record` has finalized an upgrade of `tree`. */
void audit_finalized(struct audit *a, const struct namespace *tree,
		     const struct journal_record *record);
