/*
 * Opens the storage of each mount on demand, with the options that the master
 * keeps, and shares the open storage among its users.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "core/policy/storage_window.h"
#include "store/store.h"
#include "ufs/identity.h"
#include "ufs/ufs_spread.h"
#include "worker/common/env.h"
#include "worker/common/read_limits.h"

struct open_mount {
	uint32_t id;
	struct ufs_spread *spread; /* for reads of file contents */
	struct ufs *ufs;           /* its primary instance */
	struct ufs_throttling throttling;
	struct ufs_identity identity; /* zeros unless the store has a pool */
	unsigned users;
	uint64_t digest; /* of the URI and the options */
	/* When the master was last asked for newer credentials, and the number
	 * of that call. */
	uint64_t checked_ms, checked_call;
	uint64_t root_inode, verified_until_ms; /* see mount_get_verified() */
	/* as in struct mount_info */
	bool no_preload;
	uint32_t background_requests;
	/* Right conditions of deletes that it has rejected in a row. */
	unsigned wrong_rejections;
	bool local;            /* Its files are read by system calls. */
	bool warned_unchecked; /* see execution_warn_unchecked() */
	bool gone; /* unmounted, or replaced by a newer one with the same id */
};

struct mount_wait {
	struct list link;
	uint32_t id;
	/* On success the callee releases `m` with mount_put().  On failure `m`
	 * is NULL, and `code` and `err` give the reason. */
	void (*done)(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err);
};

/* What this worker knows about the path to a mount's storage. */
struct mount_traffic {
	struct storage_window reads, uploads;
	struct billing billing;
	/* A stream is running ahead on trust: see readahead/streams.c. */
	bool trust_is_spent;
	uint64_t least_latency_us; /* to the first byte of a fetch, or 0 */
};

struct open_mounts;

/* The fields without a comment are described in struct worker_options. */
struct open_mounts_options {
	const uint8_t *key; /* decrypts secret mount options; may be NULL */
	struct workpool *pool;
	struct loop_pool *fetch_loops;
	struct workpool *(*mount_pool)(void *owner, uint32_t mount);
	void *owner;
	const char *const *own;
	int (*open_ufs)(struct ufs **out, const struct ufs_env *env,
			const char *uri, struct err *err);
	/* The result of storage_watches_report() is about to change. */
	void (*fault_changed)(struct open_mounts *mounts);
};

struct open_mounts {
	struct worker_env *env;
	struct loop *loop;
	struct cluster *cluster;
	struct open_mounts_options o;

	uint64_t changes; /* the master's count of changes to mounts, as last
			     seen */
	struct map by_id;
	struct map watches; /* by id; see storage_watch.h */
	struct map traffic; /* by id; struct mount_traffic */
	struct read_limits limits;
	struct list waiting;
	bool asking;
	uint64_t calls; /* to the master so far */
	bool changed;   /* Mounts changed during the call: repeat it. */
	struct cluster_call call;
};

void open_mounts_init(struct open_mounts *mounts, struct worker_env *env,
		      const struct open_mounts_options *o);
/* Takes the master's count of changes from a heartbeat reply.  If it is new,
 * open mounts whose options have changed are reopened. */
void open_mounts_note_changes(struct open_mounts *mounts, uint64_t changes);
/* Calls `done` at once if the mount is open, or else after the master has
 * replied. */
void mount_get(struct open_mounts *mounts, struct mount_wait *wait,
	       uint32_t id);
/* The same, but always gets the current options from the master first. */
void mount_get_current(struct open_mounts *mounts, struct mount_wait *wait,
		       uint32_t id);
void mount_put(struct open_mount *m);
/* Like mount_get(), after the storage has rejected the credentials of
 * `refused`.  Asks the master for newer ones, unless they are already here.
 * Returns false, without a callback, if that was tried just before. */
bool mount_refresh(struct open_mounts *mounts, struct mount_wait *wait,
		   struct open_mount *refused);
/* Forgets all mounts, because the worker has joined another cluster. */
void open_mounts_forget(struct open_mounts *mounts);
void open_mounts_close(struct open_mounts *mounts);

/* Moves the requests since the last call to env->mount_counts. */
void open_mounts_count_requests(struct open_mounts *mounts);

/* Lists the mounts whose storages throttle.  The result points into `out`. */
schema_throttled_mount_array open_mounts_throttled(
	const struct open_mounts *mounts,
	struct throttled_mount out[STORAGE_FAULTS_MAX]);

/* The result stays valid until open_mounts_close(), even if the mount is not
 * open. */
struct mount_traffic *mount_traffic(struct open_mounts *mounts, uint32_t id);

/* Returns an object's key in the pool, or zeros if it must not be shared. */
struct pool_key mount_pool_key(const struct open_mount *m, const char *path,
			       const struct ufs_version *version,
			       uint64_t size);

/* Returns false if the mount is not open. */
bool mount_is_snapshot(const struct open_mounts *mounts, uint32_t id);

/* Whether the mount is on file://.  Returns true if it is not open. */
bool mount_may_be_directory(const struct open_mounts *mounts, uint32_t id);

/* Returns whether an error from a storage means that the path does not exist.
 */
bool mount_path_is_missing(int code);
