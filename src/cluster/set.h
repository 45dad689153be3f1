/*
 * The set of workers as one process knows it: which workers are live, which of
 * them serves each block, and the connection to each.
 *
 * Each revision of the set has a number, its epoch.  cluster.c requests the
 * changes from the master, or from a worker that has a newer set
 * (worker_table.h). Connections are kept when the set changes.
 */
#pragma once

#include "base/map.h"
#include "cluster/local_files.h"
#include "cluster/peer.h"
#include "cluster/replicas.h"
#include "core/policy/placement.h"

struct peer_set {
	struct worker_set live;   /* .workers is NULL until the set is known */
	struct worker_set before; /* the set before the last change */
	uint64_t changed_ms;      /* the time of that change */
	/* The live workers and those that are restarting. */
	struct worker_set homes;
	/* These grow when the ids or weights in `live` or `homes` change. */
	uint64_t live_version, homes_version;
	uint64_t digest; /* see worker_table.h */
	uint64_t block_size;
	unsigned n_far; /* live workers on other hosts */
	struct replica_hints copies;
	struct local_files *local; /* a client's, which owns it; else NULL */

	/* private */
	struct peer_env *env;
	struct recent_home *recent;
	struct list peers;
	struct map by_id;        /* id -> struct peer */
	struct list waiting;     /* struct peer_set_wait */
	struct timer wait_timer; /* runs while a waiter has a timeout */
	unsigned round_robin;    /* round-robin counter for choosing replicas */
	uint32_t near;           /* a live worker on this host, or 0 */
};

/* `env` must stay valid. */
void peer_set_init(struct peer_set *s, struct peer_env *env);
/* Closes the connections, but keeps the placement of blocks. */
void peer_set_disconnect(struct peer_set *s);
/* Also returns to the state in which no workers are known. */
void peer_set_forget(struct peer_set *s);
void peer_set_close(struct peer_set *s);

/* Applies a whole set or a delta.  Returns false, and changes nothing, if the
 * delta does not lead to its digest.  `self` is this process's worker id, or 0.
 * A worker that has just joined assumes that the previous set was the same
 * without it. */
bool peer_set_learn(struct peer_set *s, const struct workers_reply *reply,
		    uint32_t self);

/* A wait for the next worker set.  The caller owns the struct. */
struct peer_set_wait {
	struct list link;  /* list_remove() cancels the wait at any time */
	uint64_t until_ms; /* the deadline; 0: none */
	/* `code` is 0, or the error of the refresh.  If the wait itself timed
	 * out, `code` is -ETIMEDOUT and `err` is NULL. */
	void (*done)(struct peer_set_wait *wait, int code,
		     const struct err *err);
};

/* A `timeout_ms` of 0 means no timeout. */
void peer_set_wait(struct peer_set *s, struct peer_set_wait *wait,
		   uint64_t timeout_ms);
/* Completes all waits with this result. */
void peer_set_end_waits(struct peer_set *s, int code, const struct err *err);

/* Returns NULL if no worker with this id has ever been in the set. */
struct peer *peer_set_get(const struct peer_set *s, uint32_t id);
/* The same, but only for a live worker. */
struct peer *peer_set_get_live(const struct peer_set *s, uint32_t id);
/* The first live worker in the block's placement order, or 0.  Recent results
 * are cached. */
uint32_t peer_set_home(const struct peer_set *s, struct block_id block);
/* The block's home once all restarting workers are back, or 0. */
uint32_t peer_set_lasting_home(const struct peer_set *s, struct block_id block);
/*
 * Chooses the worker for a block: the first reachable one in the block's
 * placement order.  If all are unreachable, `unreached` (the number of failed
 * attempts) rotates through them.  Sets *home to the block's home worker.
 * Returns NULL if there are no workers.
 */
struct peer *peer_set_choose(const struct peer_set *s, struct block_id block,
			     unsigned unreached, uint32_t *home);
/*
 * Chooses among the replicas of a block: the one on this host, or else the less
 * busy of two.  Returns NULL if no replica is known or none is reachable.
 */
struct peer *peer_set_choose_replica(struct peer_set *s, struct block_id block);
/* Lists up to `max` live, reachable workers that may have the block: its home
 * worker, then known replicas, then the home worker's substitutes. */
unsigned peer_set_candidates(const struct peer_set *s, struct block_id block,
			     struct peer **out, unsigned max);
/* Chooses the worker for a hedged read: the first of peer_set_candidates() that
 * is neither in `asked` nor suspect.  Returns NULL if there is none. */
struct peer *peer_set_choose_hedge(const struct peer_set *s,
				   struct block_id block, const uint32_t *asked,
				   unsigned n_asked);
/* Records the hints in a worker's reply about a block.  `copies` lists the
 * replicas if the worker is the home worker, or only the worker itself if it
 * relays the block.  `waits` is the length of its read queue.  `has` is false
 * if it does not have the block. */
void peer_set_record_hints(struct peer_set *s, struct block_id block,
			   uint32_t worker, const schema_u32_array *copies,
			   unsigned waits, bool has);
/* Returns a live, reachable worker on the host of `address`, or 0. */
uint32_t peer_set_on_host(const struct peer_set *s, const char *address);
/* Returns a worker on this host that is live and reachable, or NULL. */
struct peer *peer_set_get_near(const struct peer_set *s);
/* Returns a live worker on this host, or 0. */
uint32_t peer_set_near(const struct peer_set *s);
/* The block's home worker before the last change of the set.  Returns 0 if that
 * change was more than a minute ago. */
uint32_t peer_set_home_before(const struct peer_set *s, struct block_id block);
