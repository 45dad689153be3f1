/*
 * The replicas module keeps the copies that reads leave on workers other than
 * the home worker, which hashing assigns to a block.
 *
 * The store records why each copy is here (enum store_role), and evicts it
 * accordingly.  Reads make two kinds:
 *
 * - A *hot replica* is one block that its home asks for, because the readers
 *   exceed one worker's link.  It displaces other files until it cools down.
 *   The masters know it, so it outlives its home.
 * - A *local replica* is a whole file that this host reads repeatedly.  It
 *   takes only spare space.  Every worker may have one, so the masters do not
 *   know it, and it stays only as long as its home has the file.
 *
 *	replicas.c      assigns the roles
 *	review.c        updates or drops the copies after a change
 *	hot_replicas.c  the home's decision on hot replicas (plans.h, heat.h)
 *	admit.c         decides whether an open finds or starts a local replica
 *	copy.c          writes local replicas, and directs reads to them
 *	primaries.c     the home's answers about local replicas
 *	broadcast.h     chain broadcast of large files
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/policy/sightings.h"
#include "rpc/server.h"
#include "runtime/loop/timers.h"
#include "store/cache/replicas.h"
#include "worker/fetch/fetcher.h"
#include "worker/load/loads.h"
#include "worker/replicas/broadcast.h"
#include "worker/replicas/heat.h"

#define PLAN_REPLICAS_MAX 64 /* extra replicas of one block */

enum { REPLICAS_TEXT = 200 };

struct replicas {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct fetcher *fetcher;
	struct loads *loads;

	/* review.c */
	uint64_t revocations;             /* from the last heartbeat reply */
	bool check_due;                   /* Local replicas need a check. */
	struct list checks;               /* struct replica_check */
	struct replica_check *background; /* the one for `check_due`, or NULL */
	uint64_t check_from_ms;           /* The next one starts no earlier. */
	struct replica_check *roles;      /* the one for roles, or NULL */

	/* Hot replicas */
	struct heat_table heat;
	/* Client reads in progress.  Reads by workers do not count: they create
	 * replicas, and would cause even more. */
	unsigned reads;
	struct list plans;   /* of hot blocks whose home is here */
	struct map by_block; /* the same plans, by block */
	unsigned rotation;   /* rotates the list given to readers */
	struct timer tick;
	bool ticking;
	/* Totals since the start: replicas made, their bytes, and replicas
	 * marked as spare. */
	uint64_t made, made_bytes, released;

	/* Local replicas */
	bool local_enabled;
	struct sightings sightings;
	/* Rises with opens that find or start a replica, and falls with the
	 * others.  At 0 clients are told to be `quiet` (see `release`). */
	unsigned credit;
	bool quiet;
	uint64_t ask_from_ms;   /* No home is asked before this time. */
	uint64_t filling;       /* bytes that are being written to replicas */
	struct list own_copies; /* struct own_copy; the first one is running */

	struct broadcasts broadcast;
};

/* ---- replicas.c ---- */

/* `replicas` must be zeroed.  Unless `local`, local replicas are dropped. */
void replicas_init(struct replicas *replicas, struct worker_env *env,
		   struct fetcher *fetcher, struct loads *loads, bool local);
void replicas_close(struct replicas *replicas);

/* Returns whether the whole block is in the local store. */
bool replicas_has_block(const struct replicas *replicas, struct block_id block);
/* Updates the role of a file whose pin or home may have changed. */
void replicas_update_role(struct replicas *replicas, uint64_t file);
/* A range of the block was cached. */
void replicas_note_filled(struct replicas *replicas, struct block_id block,
			  bool is_stand_in_copy);
/* See `loaded` in struct loads. */
void replicas_note_loaded(struct replicas *replicas, uint64_t file,
			  bool is_hot);
void serve_copy(struct replicas *replicas, struct rpc_call *call,
		const struct copy_request *req);
void serve_busy(struct replicas *replicas, struct rpc_call *call,
		const struct busy_request *req);

/* ---- review.c ---- */

/* Starts a check of the local replicas, if one is due. */
void replicas_heartbeat(struct replicas *replicas, uint64_t revocations);
void replicas_workers_changed(struct replicas *replicas);
/* Ends the checks.  Call it once env->stopping is set. */
void replicas_stop_checks(struct replicas *replicas);
void serve_drop_replicas(struct replicas *replicas, struct rpc_call *call,
			 const struct drop_replicas_request *req);

/* ---- hot_replicas.c ---- */

/* Count uses by clients. */
void hot_replicas_note_open(struct replicas *replicas, uint64_t file);
void hot_replicas_note_read(struct replicas *replicas, struct block_id block,
			    const struct rpc_call *call);
/* Ends a read that hot_replicas_note_read() has counted. */
void hot_replicas_note_read_end(struct replicas *replicas);
void hot_replicas_stop(struct replicas *replicas);
/* Forgets all plans and counts. */
void hot_replicas_forget(struct replicas *replicas);

/* ---- plans.c ---- */

/* For a block whose home is here, lists the live workers that have a complete
 * replica.  Returns their number. */
unsigned hot_replicas_list_replicas(struct replicas *replicas,
				    struct block_id block,
				    uint32_t out[PLAN_REPLICAS_MAX]);
/* Describes why the file's first block has its replicas, or why a copy with
 * this role is here.  Writes "" if neither applies. */
void replicas_explain(const struct replicas *replicas, uint64_t file,
		      enum store_role role, char out[REPLICAS_TEXT]);
/* Describes the next replicated block after *at, which is NULL at first.
 * Returns false at the end. */
struct replica_plan;
bool hot_replicas_describe_next(const struct replicas *replicas,
				const struct replica_plan **at,
				char out[REPLICAS_TEXT]);

/* ---- admit.c ---- */

/* Asking this worker costs a client about an eighth of what a replica saves.
 * CREDIT_MAX useless opens in a row make the clients quiet, and CREDIT_ASK ends
 * that. */
enum { CREDIT_USEFUL = 7, CREDIT_ASK = 64, CREDIT_MAX = 4096 };

/* An open that waits for the decision.  The caller sets `done`. */
struct local_open {
	void (*done)(struct local_open *o, enum local_replica result);
	uint64_t length; /* of the file, unless the result is OFF or NONE */

	/* private */
	struct replicas *replicas;
	uint64_t file, sent_ms, revocations;
	struct cluster_call call;
};

/* Calls `done` once, perhaps before it returns, and within about a second. */
void local_replicas_open(struct replicas *replicas, struct local_open *o,
			 uint64_t file);
/* Records opens for which the client has not asked. */
void local_replicas_note_opens(struct replicas *replicas,
			       schema_u64_array files);
/* Whether a file with this policy may have local replicas. */
bool local_replicas_allowed(const struct replicas *replicas, bool never,
			    unsigned max_replicas);

/* ---- copy.c ---- */

/* From now on, relayed ranges of the file are written to its replica. */
void local_replicas_start_copy(struct replicas *replicas, struct file *f,
			       uint64_t revocations);
/* All bytes of a fetch have arrived. */
void local_replicas_note_fetched(struct replicas *replicas,
				 struct fetch *fetch);
/* Returns the length of the range up to the end of the file, or 0 unless it is
 * to be read from the replica. */
uint64_t local_replicas_find(const struct replicas *replicas, uint64_t file,
			     uint64_t offset, uint64_t len);
/* Changes the request so that it reads the replica, if that has the range. */
void local_replicas_redirect(struct replicas *replicas,
			     struct read_request *req);

/* ---- primaries.c ---- */

void serve_describe_primary(struct replicas *replicas, struct rpc_call *call,
			    const struct describe_primary_request *req);
void serve_check_primaries(struct replicas *replicas, struct rpc_call *call,
			   const struct check_primaries_request *req);

/* moved.c: serves a `drop` call that has `moved`. */
void serve_drop_moved(struct replicas *replicas, struct rpc_call *call,
		      const struct drop_request *req);

/* surplus.c: drops the `blocks` of a `drop` call, and then sends `reply`. */
void serve_drop_blocks(struct replicas *replicas, struct rpc_call *call,
		       schema_block_list_array blocks,
		       const struct drop_reply *reply);
