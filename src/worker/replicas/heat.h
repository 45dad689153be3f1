/*
 * How much each block is used here: core/policy/replicas.h says what a use is.
 *
 * Of many blocks the warmest are remembered.  On the worker's loop.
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
	struct warm_block *at; /* HEAT_BLOCKS, or NULL */
};

#define HEAT_BLOCKS 4096

/* Somebody opened the file, or says that he has it open.  Of a file of several
 * blocks that counts for the first. */
void heat_opened(struct heat_table *t, uint64_t file, uint64_t now_ms);
/* By the client that has made the call. */
void heat_read(struct heat_table *t, struct block_id block,
	       const struct rpc_call *call, uint64_t now_ms);
unsigned heat_uses(const struct heat_table *t, struct block_id block,
		   uint64_t now_ms);
void heat_close(struct heat_table *t);
