/*
 * The workers of an epoch: who serves, which block is whose, and how each of
 * them is reached from here.
 *
 * A set is learned whole, from the master or from a worker that knows a newer
 * one; cluster.c asks for it.  Connections outlive the set that they were made
 * for.
 */
#pragma once

#include "base/map.h"
#include "cluster/peer.h"
#include "cluster/replicas.h"
#include "core/policy/placement.h"

struct peer_set {
	struct worker_set live;   /* .workers is NULL until they are known */
	struct worker_set before; /* its workers were others until ... */
	uint64_t changed_ms;      /* ... then */
	uint64_t block_size;
	struct known_copies copies;

	/* private */
	struct peer_env *env;
	struct list peers;
	struct map by_id;      /* the same */
	struct list waiting;   /* struct peer_set_wait */
	struct timer patience; /* runs while one of them has a limit */
	unsigned turn;         /* among copies */
};

/* `env` must stay. */
void peer_set_init(struct peer_set *s, struct peer_env *env);
/* Closes the connections; what is known of the workers stays. */
void peer_set_disconnect(struct peer_set *s);
void peer_set_close(struct peer_set *s);

/* `self`: the worker that we are, or 0.  What it has just joined was the same
 * without it before. */
void peer_set_learn(struct peer_set *s, const struct workers_reply *reply,
		    uint32_t self);

/* Waits for the next set that is learned.  The caller's memory. */
struct peer_set_wait {
	struct list link;  /* list_remove() ends the wait at any time */
	uint64_t until_ms; /* 0: however long it takes */
	/* `code`: why none was learned.  -ETIMEDOUT without `err`: not soon. */
	void (*done)(struct peer_set_wait *wait, int code,
		     const struct err *err);
};

/* `patience_ms` 0: however long it takes. */
void peer_set_wait(struct peer_set *s, struct peer_set_wait *wait,
		   uint64_t patience_ms);
/* Ends all waits. */
void peer_set_go_on(struct peer_set *s, int code, const struct err *err);

/* NULL: there was never one of that id. */
struct peer *peer_set_get(const struct peer_set *s, uint32_t id);
/* The same among the live ones. */
struct peer *peer_set_get_live(const struct peer_set *s, uint32_t id);
/*
 * Whom to ask for a block: the first in its order that is not away.  If all
 * are, another one for each number `unreached`.  *home: who would be asked if
 * nobody were away.  NULL: there is nobody.
 */
struct peer *peer_set_choose(const struct peer_set *s, struct block_id block,
			     unsigned unreached, uint32_t *home);
/*
 * Whom to ask for a block that has copies: who has one on this host, else the
 * less busy of two that have one.  NULL: no copy is known, or all are away.
 */
struct peer *peer_set_choose_copy(struct peer_set *s, struct block_id block);
/* Up to `max` live workers that have the block or should, and are not away: its
 * home, then those with copies, then who stands in for the home. */
unsigned peer_set_who_has(const struct peer_set *s, struct block_id block,
			  struct peer **out, unsigned max);
/* Who is to be asked for a block if the first does not answer in time: the next
 * that has it or should, is none of `asked`, and talks.  NULL: nobody. */
struct peer *peer_set_choose_hedge(const struct peer_set *s,
				   struct block_id block, const uint32_t *asked,
				   unsigned n_asked);
/* What a worker has said with the bytes of a block: who else has it, if it is
 * the home, or that it passes it on itself, how many reads it is busy with, and
 * whether it `has` the block. */
void peer_set_told(struct peer_set *s, struct block_id block, uint32_t worker,
		   const schema_u32_array *copies, unsigned waits, bool has);
/* The live worker on the host of that address, if it is not ours; or 0. */
uint32_t peer_set_beside(const struct peer_set *s, const char *address);
/* Whose the block was before the workers changed; 0 once that is long ago. */
uint32_t peer_set_home_before(const struct peer_set *s, struct block_id block);
