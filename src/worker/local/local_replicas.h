/*
 * The local module fills spare cache space with replicas of the files that
 * this worker's host reads repeatedly from other workers.
 *
 * A client asks the worker on its host before it opens a file at its home.  At
 * a repeated open, if there is room and the home agrees, the client reads
 * through this worker.  Each range that is relayed in this way is also written
 * to the replica, so making it adds no traffic.
 *
 * The masters know nothing of these replicas.  A replica stays only as long as
 * the home of its first block has the file, and its policy allows replicas.
 *
 *	admit.c      decides whether an open finds or starts a replica
 *	copy.c       writes replicas, and directs reads to them
 *	revoke.c     drops the replicas that are no longer allowed
 *	primaries.c  the home's answers
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "core/policy/sightings.h"
#include "rpc/server.h"
#include "store/replicas.h"
#include "worker/fetch/fetcher.h"

struct local_replicas {
	struct worker_env *env;
	struct fetcher *fetcher;
	bool enabled;

	struct sightings sightings;
	/* Rises with opens that find or start a replica, and falls with the
	 * others.  At 0 clients are told to be `quiet` (see `release`). */
	unsigned credit;
	bool quiet;
	uint64_t ask_from_ms; /* No home is asked before this time. */

	uint64_t filling;       /* bytes that are being written to replicas */
	struct list own_copies; /* struct own_copy; the first one is running */

	uint64_t revocations;             /* from the last heartbeat reply */
	bool check_due;                   /* All replicas need another check. */
	struct list checks;               /* struct replica_check */
	struct replica_check *background; /* the one for `check_due`, or NULL */
	uint64_t check_from_ms;           /* The next one starts no earlier. */
};

/* `l` must be zeroed.  Unless `enabled`, existing replicas are dropped. */
void local_replicas_init(struct local_replicas *l, struct worker_env *env,
			 struct fetcher *fetcher, bool enabled);
void local_replicas_close(struct local_replicas *l);

/* ---- admit.c ---- */

/* An open that waits for the decision.  The caller sets `done`. */
struct local_open {
	void (*done)(struct local_open *o, enum local_replica result);
	uint64_t length; /* of the file, unless the result is OFF or NONE */

	/* private */
	struct local_replicas *replicas;
	uint64_t file, sent_ms, revocations;
	struct cluster_call call;
};

/* Calls `done` once, perhaps before it returns, and within about a second. */
void local_replicas_open(struct local_replicas *l, struct local_open *o,
			 uint64_t file);
/* Records opens for which the client has not asked. */
void local_replicas_note_opens(struct local_replicas *l,
			       schema_u64_array files);
/* Whether a file with this policy may have local replicas. */
bool local_replicas_allowed(const struct local_replicas *l, bool never,
			    unsigned max_replicas);

/* ---- copy.c ---- */

/* From now on, relayed ranges of the file are written to its replica. */
void local_replicas_start_copy(struct local_replicas *l, struct file *f,
			       uint64_t revocations);
/* All bytes of a fetch have arrived. */
void local_replicas_note_fetched(struct local_replicas *l, struct fetch *fetch);
/* Returns the length of the range up to the end of the file, or 0 unless it is
 * to be read from the replica. */
uint64_t local_replicas_find(const struct local_replicas *l, uint64_t file,
			     uint64_t offset, uint64_t len);
/* Changes the request so that it reads the replica, if that has the range. */
void local_replicas_redirect(struct local_replicas *l,
			     struct read_request *req);

/* ---- revoke.c ---- */

/* Starts a check of all replicas, if one is due. */
void local_replicas_heartbeat(struct local_replicas *l, uint64_t revocations);
/* Ends the checks.  Call it once env->stopping is set. */
void local_replicas_stop(struct local_replicas *l);
void serve_drop_replicas(struct local_replicas *l, struct rpc_call *call,
			 const struct drop_replicas_request *req);

/* ---- primaries.c ---- */

void serve_describe_primary(struct local_replicas *l, struct rpc_call *call,
			    const struct describe_primary_request *req);
void serve_check_primaries(struct local_replicas *l, struct rpc_call *call,
			   const struct check_primaries_request *req);
