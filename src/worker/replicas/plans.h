/*
 * Replica plans.  A worker has a plan for each block that hashing assigns to it
 * and that is hot or has extra replicas.  The plan lists those replicas.
 * Private to the replicas module.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/files.h"
#include "worker/replicas/replicas.h"

/* A replica on another worker; complete if `here`, and otherwise being made. */
struct planned_replica {
	uint32_t worker;
	unsigned uses, waits; /* as last polled */
	bool here;
};

struct replica_plan {
	struct list link;
	struct block_id block;
	struct file *file; /* Its policy limits the number of replicas. */
	struct file_wait info;
	struct replicas_block state;
	/* The reason for the last change in their number. */
	enum replicas_why why;
	struct planned_replica at[PLAN_REPLICAS_MAX];
	unsigned n, n_pending;
};

/* Returns the block's plan, or NULL. */
struct replica_plan *plan_find(const struct replicas *replicas,
			       struct block_id block);
void plan_add(struct replicas *replicas, struct block_id block, unsigned uses);
void plan_remove(struct replicas *replicas, struct replica_plan *p);
/* Returns the worker's replica, or NULL. */
struct planned_replica *plan_find_replica(struct replica_plan *p,
					  uint32_t worker);
void plan_remove_replica(struct replica_plan *p, struct planned_replica *at);
