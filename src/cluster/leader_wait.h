/*
 * Lets calls outlast a time without a leader.
 *
 * A call waits `wait_ms` for an unavailable server.  If the cluster has a
 * `leader_wait_ms`, that time starts again for as long as the call lacks only a
 * leader, up to `leader_wait_ms` in all.  That applies to a call to the leader,
 * and to every call to a worker while there is no leader: it may need the
 * worker set or a ticket, or the worker may have moved to an address that only
 * a leader can report.
 */
#pragma once

#include <stdint.h>

struct cluster;
struct cluster_call;

/* A waiting call is examined at least this often. */
#define LEADER_WAIT_CHECK_MS 1000

/* For TIMEOUT_MEMORY_MS after a call has timed out, calls wait only
 * SHORT_WAIT_MS. */
#define TIMEOUT_MEMORY_MS 5000
#define SHORT_WAIT_MS     1000

/* The time since calls last reached a leader.  All zero while they do. */
struct leader_outage {
	uint64_t since_ms;
	uint64_t gave_up_ms; /* when a call last used up its whole wait */
	bool logged;
};

/* The state of one call's wait. */
struct leader_wait {
	uint64_t lacked_ms; /* when it last lacked a leader; 0: never */
	uint64_t until_ms;  /* the latest end, once `lacked_ms` is set */
	bool hurried;       /* see cluster_hurry() */
};

/* The call gets no more time than `wait_ms`, counted from the start of its
 * wait.  Has no effect on a call that has ended, or on a later one. */
void cluster_hurry(struct cluster_call *call);
/* No call waits longer than `wait_ms` from now on. */
void cluster_hurry_all(struct cluster *c);
/* Whether the same rule extends a wait for any worker, which began at that time
 * and is not a call. */
bool cluster_awaits_leader(const struct cluster *c, uint64_t began_ms);

/* The remaining functions are for call.c only. */

/* The call has found its server unavailable, or is still waiting for it. */
void leader_wait_update(struct cluster_call *call);
/* When the call's current wait ends.  It must have one. */
uint64_t leader_wait_deadline_ms(const struct cluster_call *call);
/* Whether that is only the end of the request's validity. */
bool leader_wait_outlasts_request(const struct cluster_call *call);
void leader_wait_timed_out(struct cluster_call *call);
void leader_wait_stop(struct cluster_call *call);
void leader_wait_answered(struct cluster *c);
