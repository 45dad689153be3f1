/*
 * The master: the namespace, served.
 *
 * It runs on the loop it is given, real or simulated, and owns nothing of the
 * machine: raft's io, the checkpoints, the arena and the loops come from
 * outside (master_main.c in a process).  All callbacks come on its loop.
 */
#pragma once

#include <raft.h>

#include "core/namespace/namespace.h"
#include "master/journal/arena.h"
#include "master/journal/checkpoint.h"
#include "master/metadata/storage.h"

struct master;

struct master_options {
	struct loop *loop;
	struct storage_env storage; /* its `loop` is set by master_start() */

	/* see struct journal_options */
	struct workpool *pool;
	struct raft_io *io;
	raft_id member;
	bool has_address; /* `listen` has one, the first, that stays */
	bool empty;
	/* Masters whose cluster it joins, or is in already if it has a log:
	 * addresses, NULL-terminated; or NULL. */
	const char *const *join;
	bool joins; /* it has none */
	bool alone; /* see struct journal_options */
	struct checkpoints *checkpoints;
	struct arena *arena;
	uint64_t checkpoint_bytes;
	const char *members_file; /* where others are reached; or NULL */
	const char *raft_dir;     /* for dumps of what is only there; or NULL */
	uint8_t uuid[16];
	uint64_t block_size; /* of a new cluster */

	const uint8_t *key;        /* 32 bytes: the cluster's; or NULL */
	const char *const *listen; /* NULL-terminated, sockets first */
	const char *host;          /* this machine's name */
	uint64_t negative_ttl_ms;
	unsigned durable;    /* replication.durable; 0: one */
	struct audit *audit; /* runtime/audit.h; or NULL */

	void *owner; /* of these: */
	uint64_t (*wall_ms)(void *owner);
	/* It leads, or another does; or neither will ever be. */
	void (*ready)(void *owner, int code, const struct err *err);
	/* NULL, or: it has a tree, by its log or from another master; comes
	 * again and again. */
	void (*has_tree)(void *owner);
	/* NULL, or: it leads no cluster and is in none so far; comes again and
	 * again. */
	void (*waits)(void *owner, const struct err *err);
	/* It cannot go on: the process must end. */
	void (*broken)(void *owner, const struct err *err);
};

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

/* Where it serves, as others reach it: "unix:PATH" first; NULL at the end. */
const char *master_address(const struct master *m, unsigned i);

/* 0: a master leads, this one or one that it follows. */
int master_health(const struct master *m, struct err *err);

/* It needs no other master to lead. */
bool master_is_alone(const struct master *m);

struct namespace *master_namespace(struct master *m);

/* Whether the only master of a cluster is needed by workers that stop. */
enum master_need {
	MASTER_UNNEEDED,
	MASTER_MAY_BE_NEEDED, /* Changes wait for a storage. */
	MASTER_NEEDED,        /* A stopping worker persists them. */
};

enum master_need master_need(const struct master *m);
