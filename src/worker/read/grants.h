/*
 * Tracks grants: descriptors of cached files that were passed to local clients
 * for short-circuit reads.  A session holds at most one grant per file, however
 * often it opens the file, until it releases the grant or disconnects.
 *
 * Runs on the worker's loop, except grants_recall().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/map.h"

struct rpc_session;
struct reads;

struct grant_table {
	struct map sessions; /* maps an rpc_session to its struct held */
};

/* Returns a descriptor, which the caller closes, or a negative error code.
 * Uses store_grant() with `check`, and store_try_grant() otherwise. */
int grant_take(struct reads *reads, struct rpc_session *s, uint64_t file,
	       bool check);
/* Returns whether the session held a grant for the file, or for its local
 * replica. */
bool grant_release(struct reads *reads, struct rpc_session *s, uint64_t file);
void grants_session_ended(struct reads *reads, struct rpc_session *s);
/* Asks the clients to return these grants.  The store calls it from any
 * thread. */
void grants_recall(void *owner, const uint64_t *files, size_t n);
void grants_close(struct reads *reads);
