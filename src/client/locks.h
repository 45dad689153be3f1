/*
 * The locks of the programs of one client, which hold across the cluster
 * (wire/locks.h).
 *
 * They lie in `memory`.  If that outlives the process, the next one goes on
 * with them, wherever this one was killed; what had not ended then can be run
 * again.  If no master has heard of the client for LEASE_MS they are lost, and
 * others may have them: they stay here, as such, until they are unlocked.
 *
 * On the client's loop.
 */
#pragma once

#include "client/client.h"
#include "core/lock_table.h"

#define LOCKS_MEMORY (2 << 20)

struct locks;

/* `memory`: LOCKS_MEMORY bytes, zero at first.  Nothing is asked of the cluster
 * while no locks are used. */
struct locks *locks_new(struct client *c, void *memory);
/* No operation is under way.  The locks last for a successor, or run out.
 * Before client_close(); the memory is the caller's again at once. */
void locks_close(struct locks *l);

enum lock_verb {
	LOCKS_TRY,  /* the owner gets `lock`, or unlocks with LOCK_NONE */
	LOCKS_WAIT, /* the same when none is in the way any more */
	LOCKS_TEST, /* only tells whether it could */
	/* All locks on the file go that have the `handle` of `lock`. */
	LOCKS_RELEASE,
};

/* The caller's memory until `done`. */
struct lock_op {
	enum lock_verb verb;
	struct held_lock lock;
	/* Never before locks_run() returns.  -EAGAIN: a lock is in the way.
	 * -EIO: locks of the file were lost; who unlocks has done so.  -ENOLCK:
	 * beyond LOCKS_MAX or LOCKS_OF_FILE_MAX.  -ETIMEDOUT, -ECANCELED. */
	void (*done)(struct lock_op *op, int code);

	struct held_lock in_the_way; /* of another client: with a `pid` of 0 */
	uint64_t version; /* the file's id when the lock was granted; or 0 */

	/* private */
	struct locks *locks;
	struct list link;
	enum lock_op_state {
		LOCK_OP_QUEUED,  /* until the file is free of LOCK_OP_SETTING */
		LOCK_OP_SETTING, /* the master is told the file's locks */
		LOCK_OP_TESTING, /* it is asked, or waited for */
		LOCK_OP_BLOCKED, /* by a lock of this client */
	} state;
	bool given_up; /* the table has the change, which gains nothing */
	bool cancelled;
	uint64_t session, sequence; /* of its last request */
	struct cluster_call call;
};

/* Those of one file take effect in this order, unless they wait. */
void locks_run(struct locks *l, struct lock_op *op);
/* It ends soon, perhaps as if it had not been cancelled.  Unlocking goes on. */
void locks_cancel(struct lock_op *op);

/* Whether the operation, which unlocks or releases, has anything to do. */
bool locks_concern(const struct locks *l, const struct lock_op *op);
/* Whether locks of the file were lost, and are not unlocked yet. */
bool locks_lost(const struct locks *l, uint64_t ino);
/* For a commit of the file: the session of its locks, which has ended if they
 * are lost; 0: it has none. */
uint64_t locks_session(const struct locks *l, uint64_t ino);
