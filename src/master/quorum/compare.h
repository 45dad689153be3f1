/*
 * Checks that all masters have the same namespace.
 *
 * Every ten minutes, and for `admin fsck`, the leader starts a round by
 * journalling a `compare` record.  On applying it, each master computes a
 * digest of its namespace in a forked child and sends it to the leader.  A
 * master whose digest differs from the majority's is reported in the log, in
 * `admin report` and by a metric.  Runs on the master's loop.
 */
#pragma once

#include <raft.h>

#include "master/inspect/forked_task.h"
#include "master/quorum/roster.h"
#include "rpc/client.h"
#include "wire/journal.h"

#define COMPARE_MAX 64 /* members */

struct compare {
	/* Set by the owner. */
	struct loop *loop;
	struct workpool *pool; /* waits for the child */
	const struct rpc_identity *identity;
	const struct roster *roster;
	raft_id self;
	/* False while the master replays its log at startup, and once it begins
	 * to stop. */
	bool (*active)(void *owner);
	void *owner;

	/* On every master: its own digest, until the leader has received it. */
	enum { COMPARE_IDLE, COMPARE_HASHING, COMPARE_SENDING } state;
	struct forked_task child;
	struct digest_request mine;
	struct rpc_pending pending;
	bool stopped;

	/* On the leader. */
	bool leads;
	uint64_t begun;         /* number of rounds started */
	uint64_t round;         /* id of the current round; 0: none */
	struct journal_req req; /* its record */
	bool submitted;         /* `req` is in flight */
	struct timer timer;     /* starts the next round, or ends this one */
	struct list calls;      /* waiting for the result */
	struct digest_request digests[COMPARE_MAX];
	unsigned n_digests;

	/* The result of the last round: the number of masters compared, and the
	 * ids of those that differ. */
	unsigned n_compared, n_diverged;
	raft_id diverged[COMPARE_MAX];
};

/* The owner's fields are set, the others zero. */
void compare_init(struct compare *c);
/* This master has become the leader. */
void compare_lead(struct compare *c);
/* This master is no longer the leader.  Idempotent. */
void compare_follow(struct compare *c);
/* A `compare` record was applied: computes this master's digest. */
void compare_applied(struct compare *c, const struct compare_record *r);
/* On the leader: starts a round unless one is running. */
void compare_now(struct compare *c);
/* Likewise, and answers `call` with a struct compare_reply when it ends. */
void compare_for_call(struct compare *c, struct rpc_call *call);
/* On the leader: records the digest of a member. */
void compare_add_digest(struct compare *c, const struct digest_request *d);
/* Returns false while the child or a call is still being cancelled; call it
 * again shortly. */
bool compare_stop(struct compare *c);

/* Whether the last round found that this member's namespace differs. */
bool compare_has_diverged(const struct compare *c, raft_id member);
