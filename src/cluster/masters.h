/*
 * Tracks the addresses of the masters, and which master is the leader.
 *
 * The configured addresses are only seeds: any master that replies also lists
 * the others.  Configured addresses are kept forever.  Discovered addresses are
 * dropped when their master leaves the quorum or reports other ones.
 *
 * When a call finds no leader, all masters are queried in parallel, and each
 * replies as soon as it knows the leader.  A process therefore waits for an
 * election with one call per master, however many of its own calls are waiting.
 *
 * The struct is embedded in struct cluster, and is used on its loop only.
 */
#pragma once

#include "rpc/client.h"

struct masters;

struct masters_options {
	struct loop *loop;
	const struct rpc_identity *identity; /* must stay valid */
	const char *const *addresses;        /* NULL-terminated, at least one */
	void *owner; /* keeps struct masters valid while it is held */
	void (*hold)(void *owner), (*release)(void *owner);
	/* Called when the leader has been found again or has changed.
	 * masters_rpc() then returns the connection to it. */
	void (*led)(struct masters *m);
};

/* One way to reach a master. */
struct master_address {
	char *address;   /* a discovered one is a list: see rpc_client_new() */
	bool configured; /* configured, not discovered */
	uint64_t id;     /* of the master at this address; 0: unknown */
	struct rpc_client *rpc; /* NULL until first used */

	/* private */
	struct masters *masters;
	bool silent;              /* not responding to a call in flight */
	struct rpc_pending query; /* the query for the leader */
	bool querying;            /* that query is in flight */
	bool forgotten;           /* removed; freed when the query ends */
};

struct masters {
	struct masters_options o;
	struct master_address **at;
	unsigned n;
	unsigned current; /* index of the master that calls are sent to */
	bool known;       /* that master is believed to be the leader */
	/* The masters report a usable leader address, so calls wait for the
	 * search instead of trying each master. */
	bool reports_leader;
	struct err last_error; /* the last error from an unreachable master */

	/* private */
	uint64_t term;              /* of the last known leader */
	bool searching;             /* a search is in progress */
	uint64_t wanted_ms;         /* when a call last found no leader */
	uint64_t found_ms;          /* when the last search ended */
	unsigned rounds;            /* of this search, for the backoff */
	uint64_t random;            /* generator state for jitter */
	struct timer round;         /* starts the next round of the search */
	struct timer members_timer; /* refreshes the member list */
	bool stopped;

	/* The leader in the last reply, and its addresses there.  They are NULL
	 * if the leader itself replied, since the address that we used works.
	 */
	uint64_t reported_leader;
	char *reported_address;
};

/* The addresses are copied. */
void masters_init(struct masters *m, const struct masters_options *o);
/* Closes the connections.  Their calls fail with -ECANCELED, asynchronously. */
void masters_disconnect(struct masters *m);
void masters_close(struct masters *m);

/* Adds the new ones of these comma-separated addresses.  They are dropped like
 * discovered addresses. */
void masters_suggest(struct masters *m, const char *addresses);
/* Adds the addresses that `from` has discovered.  `m` must be unused so far. */
void masters_inherit(struct masters *m, const struct masters *from);
/* Whether all addresses lead to this host. */
bool masters_are_local(const struct masters *m);

/* The connection to m->current. */
struct rpc_client *masters_rpc(struct masters *m);
/* The connection to the master with this id, leader or not.  Returns NULL if
 * its address is unknown. */
struct rpc_client *masters_member(struct masters *m, uint64_t id);
/* Whether a call should wait instead of being sent: no leader is known, and the
 * search will call led().  A waiting call must check this at least once per
 * second, to keep the search running. */
bool masters_await_leader(struct masters *m);
/* Reports that the master on this connection has served a call as leader. */
void masters_answered(struct masters *m, const struct rpc_client *rpc);
/* Reports that the master on this connection is unreachable or not the leader.
 */
void masters_failed(struct masters *m, const struct rpc_client *rpc);
