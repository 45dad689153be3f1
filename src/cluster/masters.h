/*
 * The masters, one of which leads: who they are, where, and which of them that
 * is.
 *
 * The addresses that were given are a beginning: any master that answers tells
 * the others.  Those given are never forgotten; those learned are when they are
 * members no more.
 *
 * When a call finds no leader, all masters are asked at once who leads, and
 * those that do not know answer as soon as they do.  So a process waits for an
 * election with one call to each master, however many calls of its own wait.
 *
 * Embedded in the cluster; belongs to its loop.
 */
#pragma once

#include "rpc/client.h"

struct masters;

struct masters_options {
	struct loop *loop;
	const struct rpc_identity *identity; /* must stay */
	const char *const *addresses;        /* NULL-terminated, one at least */
	void *owner; /* the masters stay while it is held */
	void (*hold)(void *owner), (*release)(void *owner);
	/* Who leads is known again, or is another: masters_rpc() goes there. */
	void (*led)(struct masters *m);
};

/* One address of a master. */
struct master_address {
	char *address;
	bool given;
	uint64_t id;            /* of the member there; 0: not known */
	struct rpc_client *rpc; /* NULL: not in use yet */

	/* private */
	struct masters *masters;
	bool silent;            /* though it is asked something */
	struct rpc_pending ask; /* who leads */
	bool asked;             /* by `ask`, which is not answered yet */
	bool forgotten;         /* and freed with that answer */
};

struct masters {
	struct masters_options o;
	struct master_address **at;
	unsigned n;
	unsigned current; /* whom to ask */
	bool known;       /* that one leads, as far as we know */
	bool tell;        /* they tell where the leader is: no call guesses */
	struct err why;   /* one of them was not reached last */

	/* private */
	uint64_t term;      /* in which the one leads who was known last */
	bool seeking;       /* a search is under way */
	uint64_t wanted_ms; /* when a leader was last missed */
	uint64_t found_ms;  /* when the last search ended */
	unsigned rounds;    /* of this search, for the backoff */
	uint64_t random;    /* spreads what many processes do */
	struct timer round; /* the next one */
	struct timer news;  /* when the members are asked for again */
	bool stopped;
};

/* The addresses are copied. */
void masters_init(struct masters *m, const struct masters_options *o);
/* Fails their calls with -ECANCELED, later. */
void masters_disconnect(struct masters *m);
void masters_close(struct masters *m);

/* The connection to m->current. */
struct rpc_client *masters_rpc(struct masters *m);
/* The connection to a master by its id, whether it leads or not; NULL: no
 * address of it is known. */
struct rpc_client *masters_member(struct masters *m, uint64_t id);
/* Whether a call need not be sent anywhere: none leads that is known, and led()
 * will come.  To be asked at least once a second while a call waits. */
bool masters_tell(struct masters *m);
/* Who answered a call by this connection leads. */
void masters_answered(struct masters *m, const struct rpc_client *rpc);
/* Who was asked by it is not there, or does not lead. */
void masters_failed(struct masters *m, const struct rpc_client *rpc);
