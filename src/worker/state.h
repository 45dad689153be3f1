/*
 * The state of a worker: one struct for each module.  Only the files at the top
 * of src/worker include this header.  They connect the modules (worker.c),
 * check and dispatch calls (guard.c, serve.c), and serve the administrative
 * calls.
 *
 * A module may use those listed before it, as far as src/LAYERS allows.  It
 * reaches the others only through the callbacks in its options.
 *
 *	common/     the environment, the memory budget, open storages
 *	heartbeat/  registration, heartbeats and block reports
 *	names/      serves the names of read-only mounts
 *	pools/      finds and serves the files of other jobs
 *	fetch/      brings ranges into the cache, from peers or the storage
 *	readahead/  starts fetches before readers need them
 *	load/       preloads files
 *	replicas/   keeps the copies that reads leave on other workers
 *	read/       serves opens and reads
 *	write/      holds written data until it is persisted
 *	persist/    writes changes back to the storage
 */
#pragma once

#include "worker/guard.h"
#include "worker/heartbeat/heartbeat.h"
#include "worker/names/name_pages.h"
#include "worker/persist/executor.h"
#include "worker/read/reads.h"
#include "worker/readahead/state.h"
#include "worker/serve.h"
#include "worker/worker.h"

struct worker {
	struct worker_options o;
	struct rpc_identity identity;
	struct rpc_server *server;
	char **addresses;  /* bound, NULL-terminated */
	char **advertised; /* registered with the master, NULL-terminated */
	char advertised_tcp[RPC_ADDRESSES_LEN]; /* its TCP addresses */
	struct cluster cluster;

	/* The handshake refuses the masters of other clusters than `joined`
	 * (struct rpc_identity), so no call mixes the ids of two clusters. */
	uint8_t joined[16];
	enum {
		WORKER_NEW, /* This process has never registered. */
		WORKER_JOINED,
		WORKER_REFUSING,
	} membership;

	struct worker_env env;
	struct budget budget;
	struct open_mounts mounts;
	struct heartbeat heartbeat;
	struct name_pages names;
	struct pools pools;
	struct fetcher fetcher;
	struct readahead readahead;
	struct loads loads;
	struct replicas replicas;
	struct reads reads;
	struct drafts drafts;
	struct executor executor;

	struct guard guard;
	struct verifies verifies;
	struct worker_fsck *fsck; /* the result of the last check, or NULL */

	bool given_up; /* Shutdown has timed out. */
	struct timer stop_timeout;
	struct task stop_task;
	void (*stopped)(void *owner, bool all);
	void *stopped_owner;
};
