/* The configuration and the callbacks with which a master is started
 * (master_start() in master/master.h). */
#pragma once

#include <raft.h>

#include "master/journal/arena.h"
#include "master/journal/checkpoint.h"
#include "master/metadata/storage.h"

struct thread_use;

struct master_options {
	struct loop *loop;
	struct storage_env storage; /* its `loop` is set by master_start() */

	/* see struct journal_options */
	struct workpool *pool;
	struct raft_io *io;
	raft_id member;
	bool has_address; /* the first TCP address in `listen` is permanent */
	bool empty;
	/* Addresses of masters whose cluster this master joins, or already
	 * belongs to if it has a log.  NULL-terminated; or NULL. */
	const char *const *join;
	bool joins; /* it has no log yet, and must join */
	/* Configured addresses at which to look for members that have moved.
	 * NULL-terminated; or NULL. */
	const char *const *seeds;
	bool alone; /* see struct journal_options */
	struct checkpoints *checkpoints;
	struct arena *arena;
	uint64_t checkpoint_bytes;
	const char *members_file; /* stores the peers' addresses; or NULL */
	unsigned most_workers;    /* that will register; 0 if unknown */
	const char *workers_file; /* stores the workers' names; or NULL */
	const char *raft_dir; /* to dump entries no longer in memory; or NULL */
	uint8_t uuid[16];
	uint64_t block_size; /* of a new cluster */
	/* New mounts default to acached.sync.interval=auto. */
	bool syncs_new_mounts;
	bool newest_format; /* see struct journal_options */

	/* The start command mounts this URI at / (root_wait.h); or NULL. */
	const char *root_uri;
	bool restarted; /* that command has started a master before this one */

	/* For TLS and for issuing certificates (security/credential.h); or
	 * NULL. */
	struct credential *credential;
	uint64_t credential_life_ms, credential_grace_ms;

	const uint8_t *key;           /* the cluster key, 32 bytes; or NULL */
	const char *const *listen;    /* NULL-terminated, Unix sockets first */
	const char *const *advertise; /* see rpc_server_addresses() */
	const char *host;             /* this machine's name */
	uint64_t forget_workers_ms;   /* see departures.h; 0: never */
	const char *answers_file;     /* see objects/answers.h; or NULL */
	const char *times_file;       /* see journal/saved_times.h; or NULL */
	uint64_t negative_ttl_ms;
	uint64_t memory_limit;   /* of the namespace, in bytes; 0: none */
	uint64_t memory_ceiling; /* see memory_limit_init() */
	unsigned durable;        /* replication.durable; 0 means 1 */
	struct audit *audit;     /* runtime/report/audit.h; or NULL */
	/* NULL except under `acached run`. */
	struct leftovers *leftovers;
	/* Otherwise optional: from leftovers_new_for_backups(). */
	struct leftovers *backups;

	void *owner; /* passed to the callbacks */
	uint64_t (*wall_ms)(void *owner);
	/* Measures the loop's thread.  NULL: pauses are not measured. */
	struct thread_use (*thread_use)(void);
	bool (*has_space)(void *owner); /* see struct journal_options */
	/* Called once: with 0 when this master leads or follows a leader, with
	 * an error if it never will.  If it `joins`, it must also vote. */
	void (*ready)(void *owner, int code, const struct err *err);
	/* Optional.  The master has a namespace, from its log or from another
	 * master.  Called repeatedly. */
	void (*has_tree)(void *owner);
	/* Optional.  The master has not joined a cluster yet.  Called after
	 * each failed attempt. */
	void (*waits)(void *owner, const struct err *err);
	/* A fatal error: the process must exit. */
	void (*broken)(void *owner, const struct err *err);
};
