/*
 * Follows the leader's referrals: gets the entries of a listing or a lookup
 * from a follower, and hands the caller the reply that the leader would have
 * sent.  Private to client/.
 */
#pragma once

#include "client/operations.h"

/* All zeros is the initial state. */
struct referrals {
	/* After a failure, referrals are declined for a time that doubles. */
	uint64_t decline_until_ms, decline_ms;
	/* The last renew_request.report, and how often leases were reported. */
	uint64_t report, reports;
};

/* Takes every operation for the leader.  Returns false if it cannot be
 * referred, and the caller must send it. */
bool referrals_run(struct client *c, struct cluster_call *call,
		   const struct client_operation *operation,
		   cluster_done_fn done);
