/*
 * One process's connections to the cluster: the masters, the current set of
 * workers, and the calls in flight to them.
 *
 * The worker set is refreshed automatically: when a call needs it, when a
 * worker rejects an outdated epoch (the set's version number), and when a
 * worker cannot be reached.
 *
 * The struct is embedded in its owner, a client or a worker, and is used on one
 * loop only.
 */
#pragma once

#include "cluster/call.h"
#include "cluster/masters.h"
#include "cluster/set.h"
#include "cluster/tickets.h"

struct agent;
struct login;

struct cluster_options {
	struct loop *loop;
	const struct rpc_identity *identity; /* must stay valid */
	/* Of the identity's credential, if this cluster keeps that current
	 * (agent.h); else NULL.  It must stay valid. */
	struct login *login;
	const char *const *masters; /* addresses, NULL-terminated */
	const char *host;           /* the name of this host */
	uint64_t wait_ms; /* how long a call waits for an unavailable server */
	uint64_t leader_wait_ms; /* see leader_wait.h; 0: no special wait */
	/* The timeout of each attempt at a master, after which the call is
	 * retried.  0: no timeout while the master is reachable. */
	uint64_t answer_ms;
	void *owner;
	/* Reference counting for the owner, which contains the cluster.  `hold`
	 * is called when a call starts, and `release` after its callback. */
	void (*hold)(void *owner), (*release)(void *owner);
	/* The remaining callbacks may be NULL. */
	/* `set` has been applied, and may be a delta. */
	void (*learned)(void *owner, const struct workers_reply *set);
	void (*away)(void *owner, uint32_t worker); /* became unreachable */
	void (*led)(void *owner);                   /* a new leader was found */
	/* See struct peer_env. */
	void (*lost)(void *owner, uint32_t worker);
	void (*notice)(void *owner, uint32_t worker, unsigned number,
		       const void *notice);
};

struct cluster {
	struct peer_set set;
	struct masters masters;
	struct cluster_tickets tickets;
	uint32_t self; /* a worker sets this to its own id; otherwise 0 */
	bool stopped;

	/* private */
	struct cluster_options o;
	char *host;
	struct peer_env env;
	struct agent *agent; /* NULL without o.login */
	struct list calls;
	/* For each kind of target: timeouts since its last reply. */
	struct cluster_timeouts {
		bool logged;
		uint64_t at_ms; /* time of the last timeout, or 0 */
	} timeouts[CLUSTER_HOME + 1];
	struct leader_outage outage;
	uint64_t leaderless_ms; /* when a call last found no leader, or 0 */
	bool refreshing; /* the request for the worker set is in flight */
	struct cluster_call refresh_call;
	struct err refresh_err; /* of the last finished request; code 0: none */
	struct timer recheck;   /* runs while a worker is unreachable */
	unsigned rechecks;
};

/* Copies the options, including their strings. */
void cluster_init(struct cluster *c, const struct cluster_options *o);
/* Makes all present and future calls fail with -ECANCELED, asynchronously. */
void cluster_stop(struct cluster *c);
/* Call after cluster_stop(), once the last callback has run. */
void cluster_close(struct cluster *c);

/* Whether the credential was revoked, so that all calls fail with -EACCES. */
bool cluster_is_revoked(const struct cluster *c);

/* Requests the worker set from the leader, unless a refresh is in flight. */
void cluster_refresh(struct cluster *c);
/* The same, but from a worker that has a newer set.  Falls back to the leader
 * if that worker does not provide it. */
void cluster_refresh_from(struct cluster *c, uint32_t worker);
/* Does that if the worker's reply to `call` has a newer epoch than ours. */
void cluster_note_epoch(const struct cluster_call *call, uint64_t epoch);
