/*
 * The calls that a worker serves.  Each handler stands in the file of its name,
 * or in serve.c, and answers on the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "rpc/server.h"

struct worker;

void serve_worker_probe(void *role, struct rpc_call *call, const void *request);
void serve_heed(void *role, struct rpc_call *call, const void *request);
void serve_fsck_store(void *role, struct rpc_call *call, const void *request);

/* By WORKER_CALL_... */
extern const rpc_handler worker_handlers[];
extern const unsigned worker_n_handlers;

/* Answers a call of explain. */
void explain(struct worker *w, struct rpc_call *call, uint64_t id);
/* The same, after what is on disk of the file was read again: verify.c. */
void verify(struct worker *w, struct rpc_call *call, uint64_t id);

/* Calls of explain that wait for that. */
struct verifies {
	struct list waiting;
	unsigned running;
};

/* Forgets what the last fsck found; none is under way. */
void fsck_close(struct worker *w);
