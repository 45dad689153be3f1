/*
 * A worker caches blocks of files on its local disks and serves them to clients
 * and to other workers.  It fetches missing blocks from a peer or from the
 * storage, and holds written data until it is persisted.
 *
 * Everything runs on one event loop, real or simulated.  The store's disk
 * threads do the blocking I/O, and further loops may take over busy connections
 * (rpc/spread.c).  Cached data is served even without a master or the storage.
 */
#pragma once

#include "rpc/auth.h"
#include "rpc/server.h"
#include "store/store.h"
#include "ufs/ufs.h"

struct login;
struct worker;
struct worker_lineage;

struct worker_options {
	struct loop *loop;   /* with its transport */
	struct store *store; /* opened by the caller, on this loop */
	const struct rpc_identity *identity;
	struct login *login;          /* see struct cluster_options */
	const char *const *masters;   /* addresses, NULL-terminated */
	const char *const *listen;    /* addresses, unix sockets first */
	const char *const *advertise; /* see rpc_server_addresses() */
	const uint8_t *uuid;          /* 16 bytes, always the same */
	const char *host;             /* its name, for people */
	struct workpool *pool;        /* for under-storages that block */
	/* May be NULL: the pool for a mount whose system calls may hang, so
	 * that it does not take the threads of other mounts.  NULL means
	 * `pool`. */
	struct workpool *(*mount_pool)(void *owner, uint32_t mount);
	/* May be NULL: further loops for reads from HTTP storages.  They must
	 * run until worker_free() has returned. */
	struct loop_pool *fetch_loops;
	const char *const *own; /* as ufs_env has it */
	/* Directory for the notes of write/spill_note.h; NULL: never spill. */
	const char *spill_dir;
	/* Directory and size of the file of fetch/info_cache.h; NULL: none. */
	const char *info_dir;
	uint64_t info_disk;
	/* How under-storage is opened; NULL: ufs_open(). */
	int (*open_ufs)(struct ufs **out, const struct ufs_env *env,
			const char *uri, struct err *err);
	uint64_t (*wall_ms)(void); /* NULL: the system's clock */
	/* Bytes of all buffers, as memory_budget() gives them; 0: the usual.
	 * Those of the next four that are 0 follow from it. */
	uint64_t memory;
	uint64_t max_fetching; /* bytes under way at once */
	uint64_t max_kept;     /* bytes not cached, kept a while */
	uint64_t max_filling;  /* bytes that wait for disks */
	uint64_t max_ahead;    /* bytes kept for who reads soon */
	uint64_t scan_rate;  /* bytes per second (fetch/quota_throttle.h); 0: no
				limit */
	const char *zone;    /* worker.zone; may be NULL */
	uint64_t restart_ms; /* see WORKER_INFO */
	bool local_replicas; /* see replicas/replicas.h */
	unsigned lanes;      /* connections that one client may use; 0: one */
	const struct worker_lineage *lineage; /* may be NULL */
	/* May be NULL: another worker has the uuid.  Returns whether it has
	 * replaced the bytes at `uuid`. */
	bool (*renew_uuid)(void *owner);
	/* May be NULL: the master knows us, from now on or again. */
	void (*registered)(void *owner);
	/* May be NULL: each master failed so, with nobody answering; it is
	 * tried again. */
	void (*unheard)(void *owner, int code, const struct err *err);
	/* The worker has begun or ceased to refuse the master of another
	 * cluster, to keep its data.  If this is NULL, it joins any cluster. */
	void (*refusing)(void *owner, bool refuses);
	void *owner;
};

/* The options are copied, what they point to must stay.  The store's let_go is
 * the worker's from now on. */
int worker_start(struct worker **out, const struct worker_options *o,
		 struct err *err) MUST_CHECK;

/* Where it listens on the i-th of its addresses; NULL after the last. */
const char *worker_address(const struct worker *w, unsigned i);

/* Refuses new calls, lets those in flight end (5 s at most), ends everything
 * else, cuts off who takes no answer (1 s later), tells the master nothing;
 * then `stopped`, on the loop.  Not `all`: an under-storage does not give its
 * threads back; what is left is for the end of the process to free, but the
 * store. */
void worker_stop(struct worker *w, void (*stopped)(void *owner, bool all),
		 void *owner);

/* Like worker_stop(), for a worker that is about to start again.  It stays
 * registered, and closes all connections at once: clients retry their calls. */
void worker_stop_for_restart(struct worker *w,
			     void (*stopped)(void *owner, bool all),
			     void *owner);

/* After `stopped` and store_close(): the store's threads may be calling us
 * until then.  The store stays the caller's. */
void worker_free(struct worker *w);
