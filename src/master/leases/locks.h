/*
 * The locks that clients hold on files, as the master that leads knows them
 * (wire/locks.h).  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/journal/journal.h"
#include "rpc/server.h"

struct lock_keeper {
	struct loop *loop;
	struct journal *journal;
	struct map sessions; /* by id */
	struct list all;     /* the same, and those that end */
	struct map files;    /* by ino; those that have locks */
	struct list waiting; /* calls, the oldest first */
	uint64_t last_number;
	/* Sessions of an earlier leader whose locks are not known. */
	unsigned untold;
	unsigned records; /* on their way into the journal */
	bool stopped;
};

void lock_keeper_init(struct lock_keeper *k, struct loop *loop,
		      struct journal *journal);
/* Fails what waits, and would from now on: it is asked of the next leader. */
void lock_keeper_stop(struct lock_keeper *k);
bool lock_keeper_idle(const struct lock_keeper *k);
void lock_keeper_close(struct lock_keeper *k); /* stopped and idle */

/* These answer the calls of their names. */
void lock_keeper_renew(struct lock_keeper *k, struct rpc_call *call,
		       const struct renew_locks_request *req);
void lock_keeper_set(struct lock_keeper *k, struct rpc_call *call,
		     const struct set_locks_request *req);
void lock_keeper_test(struct lock_keeper *k, struct rpc_call *call,
		      const struct test_lock_request *req);

/* Whether the session lives.  Then a command that is submitted now is applied
 * before anybody else gets its locks. */
bool lock_keeper_has(const struct lock_keeper *k, uint64_t session);
