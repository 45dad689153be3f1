/*
 * Carrying out the steps that the leader hands over (wire/persist.h).
 *
 *	persist.c       the call, its permit and its memory
 *	persist_step.c  what each kind of step asks of a storage
 *	persist_conflict.c  its condition, and conflicts
 *	persist_link.c  putting a hard link, by a copy where that is possible
 *	persist_tree.c  moving and removing a directory file by file
 *	persist_aside.c renaming objects that would be replaced unseen
 *
 * On the worker's loop.
 */
#pragma once

#include "worker/write/drafts.h"

struct executor_options {
	struct budget *budget;
	struct mounts *mounts;
	struct drafts *drafts; /* supply the bytes to upload */
};

struct executor {
	struct worker_env *env;
	struct loop *loop;
	struct cluster *cluster;
	struct budget *budget;
	struct mounts *mounts;
	struct drafts *drafts;

	struct list carries;
	struct shares memory;

	uint64_t permit, until_us; /* by loop_clock_us() */
	struct timer renewal, expiry;
	struct cluster_call ask;
	bool asking;
	bool advanced;     /* any step has, or has ended, since the last ask */
	uint64_t asks;     /* for a permit, that were sent */
	uint64_t asked_us; /* when the last one was */
};

/* `executor` must be zeroed. */
void persisting_open(struct executor *executor, struct worker_env *env,
		     const struct executor_options *o);
/* What is under way ends soon, and nothing more is begun. */
void persisting_stop(struct executor *executor);
void persisting_close(struct executor *executor);

void serve_carry_out(struct executor *executor, struct rpc_call *call,
		     const struct carry_out_request *req);
