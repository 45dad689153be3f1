/*
 * Gets the names of read-only mounts from workers instead of the leader
 * (wire/shared_names.h), for a mountpoint that is one of several.
 *
 * The caller gets the reply that the leader would have sent, and caches it in
 * the same way.  The leader still answers whenever a worker does not.  Call all
 * functions on the client's loop.
 */
#pragma once

#include "client/names/names.h"
#include "client/operations.h"

struct shared_names;

/* The leases must have no lock.  Pages that are fetched ahead go to `names`. */
struct shared_names *shared_names_new(struct client *client,
				      struct leases *leases,
				      struct names *names);
/* Call before the leases are closed.  Calls in flight go on at the leader.
 * Accepts NULL. */
void shared_names_close(struct shared_names *s);

/* Like client_run(), but returns false if the caller must run the operation.
 * Accepts NULL. */
bool shared_names_run(struct shared_names *s, struct cluster_call *call,
		      const struct client_operation *operation,
		      cluster_done_fn done);
/* Whether the reply to that call has come from a worker. */
bool shared_names_answered(const struct cluster_call *call);
