/*
 * Counts the recent uses ("heat") of blocks on this worker, to find those that
 * need more replicas.  core/policy/replicas.h defines a use.
 *
 * The table has a fixed size and keeps the hottest blocks.  Runs on the
 * worker's loop.
 */
#pragma once

#include "core/policy/placement.h"
#include "core/policy/replicas.h"

struct rpc_call;

struct warm_block {
	struct block_id block;
	struct replicas_heat heat;
};

struct heat_table {
	struct warm_block *at; /* HEAT_BLOCKS entries, or NULL */
};

#define HEAT_BLOCKS 4096

/* A client has opened the file, or reports it as still open.  This counts as a
 * use of the first block. */
void heat_opened(struct heat_table *t, uint64_t file, uint64_t now_ms);
/* Counts a read by the client that made `call`. */
void heat_read(struct heat_table *t, struct block_id block,
	       const struct rpc_call *call, uint64_t now_ms);
unsigned heat_uses(const struct heat_table *t, struct block_id block,
		   uint64_t now_ms);
void heat_close(struct heat_table *t);
