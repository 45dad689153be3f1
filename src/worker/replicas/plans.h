/*
 * Blocks of ours whose copies on other workers are planned: the hot ones, and
 * those that have some.  For copies.c and neighbours.c.
 *
 * On the worker's loop.
 */
#pragma once

#include "worker/fetch/files.h"
#include "worker/replicas/replicator.h"

/* A copy, there or on its way. */
struct copy_at {
	uint32_t worker;
	unsigned uses;
	bool here;
};

struct planned {
	struct list link;
	struct block_id block;
	struct file *file; /* its info says how many copies there may be */
	struct file_wait info;
	struct replicas_block state;
	enum replicas_why why; /* it has as many as it has */
	struct copy_at at[COPIES_MAX];
	unsigned n, coming;
};

/* NULL: it is not planned. */
struct planned *planned_find(const struct replicator *replicator,
			     struct block_id block);
void planned_add(struct replicator *replicator, struct block_id block,
		 unsigned uses);
void planned_forget(struct replicator *replicator, struct planned *p);
/* NULL: that worker has none. */
struct copy_at *copy_find(struct planned *p, uint32_t worker);
void copy_remove(struct planned *p, struct copy_at *at);
/* Why a block has as many copies as it has. */
const char *copies_reason(enum replicas_why why);

/* ---- neighbours.c ---- */

struct neighbour {
	uint32_t id;
	unsigned waits;
	uint64_t heard_ms;    /* 0: never */
	uint64_t no_room_ms;  /* until then it is not asked to keep any */
	struct busy_ask *ask; /* that is being put together; or NULL */
};

/* One that was not heard of yet too. */
struct neighbour *neighbour_get(struct replicator *replicator, uint32_t id);
/* How busy they are, and how much the copies that they have are used: those
 * that have some, and a few others in turn. */
void neighbours_ask(struct replicator *replicator);
