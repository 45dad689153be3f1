/*
 * Decides whether a client may start another job.
 *
 * Running jobs share two limits: their number, and the memory of their long
 * lists.  Of each, a client may hold only as much as remains free.  So one
 * client gets at most half, and something is always left for the next.  Only
 * ordinary jobs that are submitted with the cluster key may take every slot.
 *
 * A client is a join token, a user, or a host from which the cluster key is
 * used.  The journal does not record hosts, so after a failover those jobs
 * count only towards the totals.
 */
#pragma once

#include "master/jobs/jobs.h"
#include "rpc/auth.h"
#include "wire/path_list.h"

#define JOB_LISTS_BYTES (2 * PATH_LIST_COST_MAX)

/* What one job holds, from its submission to its end. */
struct job_claim {
	struct list link; /* in jobs->claims; list_remove() releases it */
	uint64_t client;  /* 0: unknown */
	uint64_t list_bytes;
	bool may_take_all; /* of the job slots */
};

uint64_t job_client_of_peer(const struct rpc_peer *peer);
/* Returns 0 for a principal that is not restricted. */
uint64_t job_client_of_owner(const struct principal *p);

/* Adds the claim, or fails with -EBUSY and a message for the user. */
int job_claim_admit(struct jobs *j, struct job_claim *claim,
		    struct err *err) MUST_CHECK;
