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
	unsigned uses;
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

/* ---- neighbours.c ---- */

struct neighbour {
	uint32_t id;
	unsigned waits;
	uint64_t heard_ms;      /* time of its last reply; 0: never */
	uint64_t full_until_ms; /* It gets no new replica until then. */
	struct load_poll *ask;  /* the request being built, or NULL */
};

/* Finds or creates the worker's entry. */
struct neighbour *neighbour_get(struct replicas *replicas, uint32_t id);
/* Polls the load and the use counts of all workers that have replicas of our
 * blocks, and of a few others in rotation. */
void neighbours_poll(struct replicas *replicas);
