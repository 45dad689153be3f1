/*
 * Records the successful opens of a mountpoint in its audit log (audit.opens).
 *
 * The kernel names a file by its id, so the leader is asked for the paths.  One
 * such call is in flight, and covers the opens that came in meanwhile.  No open
 * waits for it.  If a path is not available, the line has "#ID" instead.
 *
 * Runs on the event loop's thread.
 */
#pragma once

#include "client/client.h"
#include "fuse/session/session.h"
#include "launch/role.h"

struct audit_opens;

/* Returns NULL unless opens are audited.  May start a thread. */
struct audit_opens *audit_opens_new(const struct role_env *env,
				    struct loop *loop, struct client *client);

/* The remaining functions do nothing if `a` is NULL. */

/* Call before the reply to `req`.  `flags` are those of open(2). */
void audit_opens_add(struct audit_opens *a, fuse_req_t req, uint64_t id,
		     int flags);
/* Writes the remaining lines.  The process must exit next. */
void audit_opens_finish(struct audit_opens *a);
