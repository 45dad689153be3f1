/*
 * Cluster-wide file locks (fcntl and flock) for the programs that use one
 * client.  The protocol is in wire/locks.h.
 *
 * The lock table is kept in memory that the caller provides.  If that memory
 * outlives the process, the next process takes over the locks, no matter when
 * this one was killed.  It can safely repeat an unfinished operation.
 *
 * If no master receives a renewal for LEASE_MS times the leader's timeout
 * scale, other clients may acquire the locks.  All of them then stay in the
 * table, marked as lost, until the program unlocks them.
 *
 * Call all functions on the client's loop.
 */
#pragma once

#include "client/client.h"
#include "core/lock_table.h"

#define LOCKS_MEMORY (2 << 20)

struct locks;

/* `memory` has LOCKS_MEMORY bytes, which are zero on first use.  No calls are
 * made to the cluster while no locks are in use. */
struct locks *locks_new(struct client *c, void *memory);
/* Call before client_close(), with no operation in progress.  The locks remain
 * for the next process, or expire.  The caller may reuse the memory at once. */
void locks_close(struct locks *l);

enum lock_verb {
	LOCKS_TRY,  /* acquires `lock`, or unlocks if its type is LOCK_NONE */
	LOCKS_WAIT, /* the same, but blocks while another lock conflicts */
	LOCKS_TEST, /* only checks for a conflicting lock */
	/* Releases all locks on the file with the same `handle` as `lock`. */
	LOCKS_RELEASE,
};

/* The caller owns this struct, and keeps it valid until `done` is called. */
struct lock_op {
	enum lock_verb verb;
	struct held_lock lock;
	/* Never called before locks_run() returns.  Errors:
	 * -EAGAIN: another lock conflicts.
	 * -EIO: the file's locks were lost.  An unlock still takes effect.
	 * -ENOLCK: LOCKS_MAX or LOCKS_OF_FILE_MAX would be exceeded.
	 * -ETIMEDOUT, -ECANCELED. */
	void (*done)(struct lock_op *op, int code);

	/* The conflicting lock.  Its `pid` is 0 if another client holds it. */
	struct held_lock in_the_way;
	uint64_t version; /* of the file when the lock was granted, or 0 */

	/* private */
	struct locks *locks;
	struct list link;
	enum lock_op_state {
		LOCK_OP_QUEUED, /* runs when none is LOCK_OP_SETTING the file */
		LOCK_OP_SETTING, /* sending the file's locks to the master */
		LOCK_OP_TESTING, /* testing or waiting at the master */
		LOCK_OP_BLOCKED, /* conflicts with a lock of this client */
	} state;
	bool released; /* a release or downgrade that is already in the table */
	bool cancelled;
	bool timed_out; /* cancelled by locks_hurry() */
	uint64_t began_ms;
	uint64_t session, sequence; /* of its last request */
	struct cluster_call call;
};

/* Operations on one file take effect in call order, unless they block. */
void locks_run(struct locks *l, struct lock_op *op);
/* The operation completes soon, and may still succeed.  An unlock is never
 * cancelled. */
void locks_cancel(struct lock_op *op);
/* The operation does not wait long for a leader (client_hurry()).  Call it
 * repeatedly.  It affects no other operation, except that an unlock hurries the
 * one that it is queued behind. */
void locks_hurry(struct lock_op *op);

/* Whether an unlock or release operation would have any work to do. */
bool locks_has_work(const struct locks *l, const struct lock_op *op);
/* Whether the file has lost locks that have not been unlocked yet. */
bool locks_lost(const struct locks *l, uint64_t ino);
/* The lock session to send with a commit of the file, or 0 if the file has no
 * locks.  If its locks are lost, returns a session that has ended. */
uint64_t locks_session(const struct locks *l, uint64_t ino);
