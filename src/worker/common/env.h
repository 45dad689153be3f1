/*
 * The environment of every module of a worker: the event loop, the local cache
 * store, the connection to the cluster, and the worker's id and shutdown state.
 *
 * It has no pointers to the modules, so any of them can use it without a
 * dependency cycle.  All functions run on the worker's loop.
 */
#pragma once

#include "cluster/cluster.h"
#include "core/policy/placement.h"
#include "store/store.h"
#include "worker/common/mount_counts.h"

struct worker_env {
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	uint64_t (*wall_ms)(void); /* NULL: use the system's clock */

	/* Assigned by the master; only heartbeat/ sets them. */
	uint32_t id;         /* 0 while the worker is not registered */
	uint64_t block_size; /* in bytes; 0 until the first registration */

	/* Clients have asked for local replicas, so there may be some. */
	bool has_local_replicas;
	enum worker_pool pool; /* Only pools/ sets it. */

	bool stopping; /* Shutdown has begun: start no background work. */
	bool drained;  /* The RPC server is closed, too. */
	unsigned busy; /* operations whose callback has yet to run */
	/* Called when `busy` drops to 0 after the server is drained. */
	void (*idle)(struct worker_env *env);
	/* The cluster's format (wire/format.h), or 0 until a leader has
	 * reported it.  Nothing that needs a later format may be written to
	 * disk. */
	uint32_t format;

	struct mount_counts mount_counts;
};

/* Returns the milliseconds since 1970. */
uint64_t env_wall_ms(const struct worker_env *env);

/* Bracket an asynchronous operation.  Shutdown waits for env_release(). */
void env_hold(struct worker_env *env);
void env_release(struct worker_env *env);

/*
 * Returns whether this worker should cache the block: it is the block's home,
 * or it is next in the placement order after `instead_of`, a home that the
 * client cannot reach (0: none).  True while the set of workers is unknown.
 */
bool env_is_home(const struct worker_env *env, struct block_id block,
		 uint32_t instead_of);
/* The same, but false if this worker only stands in for a home that is
 * restarting or unreachable. */
bool env_is_lasting_home(const struct worker_env *env, struct block_id block);

/* The epoch numbers the versions of the set of workers.  Refreshes the set if
 * `epoch` is newer than ours. */
void env_note_epoch(struct worker_env *env, uint64_t epoch);
/* Returns true if our set is at least as new as `epoch`, or if shutdown has
 * stopped the connection to the cluster.  Otherwise `wait` completes when the
 * set has been refreshed, or after a short timeout. */
bool env_wait_for_epoch(struct worker_env *env, struct peer_set_wait *wait,
			uint64_t epoch);

/* Translates the result of a call to the master into the error for our own
 * caller.  If no master was reached that is -ESHUTDOWN, which makes the caller
 * retry here or at another worker. */
int env_master_error(struct cluster_call *call, int code);
