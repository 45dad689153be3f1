/*
 * Descriptors of cached files that clients hold.  A session holds a file or
 * not, however often it opened it, until it releases it or ends.
 *
 * On the worker's loop, but grants_let_go().
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/map.h"

struct rpc_session;
struct reads;

struct grants {
	struct map sessions; /* of rpc_session: struct held */
};

/* A descriptor for this session, the caller's, or a negative code; `check`: of
 * store_grant(), else of store_try_grant(). */
int grant_take(struct reads *reads, struct rpc_session *s, uint64_t file,
	       bool check);
/* Whether the session held it. */
bool grant_release(struct reads *reads, struct rpc_session *s, uint64_t file);
void grants_lost(struct reads *reads, struct rpc_session *s);
/* The store's: any thread. */
void grants_let_go(void *owner, const uint64_t *files, size_t n);
void grants_close(struct reads *reads);
