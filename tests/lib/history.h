/*
 * A linearizability checker: decides whether a history of concurrent operations
 * could have come from one object that executes them one at a time.
 *
 * Each operation must take effect at one instant between its call and its
 * reply.  history_check() searches for an order in which every operation yields
 * its observed result, using the algorithm of Wing and Gong with Lowe's
 * memoization.  The caller supplies the semantics of the operations.
 *
 * It does no I/O.  Keep histories short: the search may take exponential time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

#define HISTORY_MAX 512 /* operations */

/* The state of the object, initially all zeros. */
struct history_state {
	uint64_t at[4];
};

/* As `answered`: the operation got no reply, so it may take effect at any time
 * after its call, or never. */
#define HISTORY_OPEN UINT64_MAX

struct history_op {
	uint64_t called, answered; /* timestamps, all distinct */
	unsigned what;             /* the caller defines this and the rest */
	uint64_t given[4], got[4];
	int code;
};

/* Applies the operation to the state.  Returns false if its result in this
 * state differs from the observed one.  An open operation accepts any result.
 */
typedef bool (*history_do_fn)(struct history_state *s,
			      const struct history_op *op);

enum history_verdict {
	HISTORY_GOOD,
	HISTORY_BAD,      /* no valid order exists */
	HISTORY_TOO_HARD, /* the search gave up after a million states */
};

/* Sorts `ops` by call time and checks them.  For HISTORY_BAD, *stuck is the
 * first operation that does not fit into the longest order found. */
enum history_verdict history_check(struct history_op *ops, size_t n,
				   history_do_fn does, size_t *stuck);
