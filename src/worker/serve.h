/*
 * The table that dispatches calls to a worker's modules, and the administrative
 * calls that the top level serves itself.  All handlers run on the worker's
 * loop.
 */
#pragma once

#include "base/list.h"
#include "rpc/server.h"

struct worker;

void serve_worker_probe(void *role, struct rpc_call *call, const void *request);
void serve_storage_read(void *role, struct rpc_call *call, const void *request);
void serve_fill(void *role, struct rpc_call *call, const void *request);
void serve_heed(void *role, struct rpc_call *call, const void *request);
void serve_worker_work(void *role, struct rpc_call *call, const void *request);
void serve_fsck_store(void *role, struct rpc_call *call, const void *request);

/* Indexed by WORKER_CALL_*. */
extern const rpc_handler worker_handlers[];
extern const unsigned worker_n_handlers;

/* Replies to an `explain` call. */
void explain(struct worker *w, struct rpc_call *call, uint64_t id);
/* The same, after verifying the file's cached bytes against their checksums. */
void verify(struct worker *w, struct rpc_call *call, uint64_t id);

/* `explain` calls that are verifying, or queued for it. */
struct verifies {
	struct list waiting;
	unsigned running;
};

/* Frees the result of the last fsck.  No fsck may be running. */
void fsck_close(struct worker *w);
