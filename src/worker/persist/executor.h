/*
 * The persist module writes changes back to the storage.  The leading master
 * sends one persist operation per call, such as uploading, renaming or deleting
 * a file (wire/persist.h), and this module executes it.
 *
 *	executor.c    the call, its fencing lease and its memory
 *	operations.c  the storage requests for each kind of operation
 *	conflict.c    preconditions, and conflicts with other writers
 *	targets.c     whether paths still have what acached has seen
 *	same_bytes.c  comparing a conflicting file with ours
 *	removal.c     deleting the files that nobody else has changed
 *	own_copy.c    recognizing the result of an earlier attempt at a move
 *	hard_link.c   uploading or copying a hard link
 *	tree.c        renaming or deleting a directory file by file
 *	set_aside.c   renaming objects that would be silently overwritten
 *	flush.h       waiting for unpersisted data at shutdown
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "launch/run_hints.h"
#include "worker/write/drafts.h"

struct executor_options {
	struct budget *budget;
	struct open_mounts *mounts;
	struct drafts *drafts; /* supply the bytes to upload */
	const char *state_dir; /* may be NULL */
};

/* The progress of puts, for the next request for the fencing lease. */
struct upload_report {
	struct {
		uint64_t *at;
		size_t n, capacity;
	} uploads, accepted, in_flight;
};

struct executor {
	struct worker_env *env;
	struct loop *loop;
	struct cluster *cluster;
	struct budget *budget;
	struct open_mounts *mounts;
	struct drafts *drafts;
	struct run_hints hints;

	struct list executions;
	struct shares memory; /* of uploads, without their extra parts */
	struct shares extra_parts;
	/* The copies of objects that pass through this worker (rename_copy.c).
	 */
	unsigned streams;
	struct list waiting_streams;
	unsigned trees; /* that are being moved file by file (tree.c) */
	bool refuses;   /* New operations fail at once. */

	/* The fencing lease: its number, and its expiry on loop_clock_us(). */
	uint64_t permit, until_us;
	struct timer renewal, expiry;
	struct cluster_call ask;
	bool asking;
	/* Some operation has advanced or ended since the last renewal. */
	bool advanced;
	struct upload_report report;
	uint64_t asks;     /* number of lease requests sent */
	uint64_t asked_us; /* when the last one was sent */
};

/* `executor` must be zeroed. */
void executor_init(struct executor *executor, struct worker_env *env,
		   const struct executor_options *o);
/* While `refuses` is true, new operations fail without touching the storage. */
void executor_refuse(struct executor *executor, bool refuses);
bool executor_is_idle(const struct executor *executor);
/* Cancels the operations in progress, and starts no more. */
void executor_stop(struct executor *executor);
void executor_close(struct executor *executor);

void serve_carry_out(struct executor *executor, struct rpc_call *call,
		     const struct carry_out_request *req);
