/*
 * Starts and stops a master, the server that keeps the namespace.
 *
 * It runs on the loop it is given, real or simulated, and opens no resources of
 * its own: raft's I/O, the checkpoints, the arena and the loops are passed in
 * (by master_main.c in a real process).  All callbacks run on its loop.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "master/state/options.h"

struct master;

/* Strings and key stay the caller's and must stay. */
struct master *master_start(const struct master_options *o);

/* Answers what it has taken, for 5 s at most, then closes all and calls back;
 * `m` is gone then.  Not `clean`: under-storage has not answered by then, and
 * the loop may not turn again. */
void master_end(struct master *m, void (*stopped)(void *owner, bool clean),
		void *owner);

/* The same, without waiting for what it has taken. */
void master_kill(struct master *m, void (*stopped)(void *owner, bool clean),
		 void *owner);

/* Call repeatedly before master_end().  A leader begins no more uploads of
 * changed files.  Returns whether no persist operation is pending. */
bool master_drain_persisting(struct master *m);

/* Where it serves, as others reach it: "unix:PATH" first; NULL at the end. */
const char *master_address(const struct master *m, unsigned i);

/* 0: a master leads, this one or one that it follows. */
int master_health(const struct master *m, struct err *err);

/* 0: it is healthy, votes and has caught up, so that it can stand in for any
 * other master of the majority. */
int master_readiness(const struct master *m, struct err *err);

/* It needs no other master to lead. */
bool master_is_alone(const struct master *m);

/* Whether a start that is not ready yet only needs more time: there is a
 * leader, or this master creates the cluster. */
bool master_expects_leader(const struct master *m);

struct namespace *master_namespace(struct master *m);

/* Whether the only master of a cluster is needed by workers that stop. */
enum master_need {
	MASTER_UNNEEDED,
	MASTER_MAY_BE_ASKED,  /* Workers with drafts wait to hear that none is
				 pending. */
	MASTER_MAY_BE_NEEDED, /* Changes wait for a storage. */
	MASTER_NEEDED,        /* A stopping worker persists them. */
};

enum master_need master_need(const struct master *m);
