/*
 * The persister schedules write-back on the leader: it brings the storages up
 * to date with the namespace.
 *
 * It *claims* changed entries, which turns them into persist operations such as
 * uploads (core/namespace/persist/persist_ops.h).  It has workers execute the
 * operations in order, and journals their results.  All of its state derives
 * from the namespace, so the next leader continues where this one stopped.
 * Failed operations are retried, unless the storage will never accept them.
 *
 * Each folder uses only those listed before it:
 * - ops/ owns the state of an operation (op.h), orders operations by their
 *   paths, and queues them for each storage.
 * - checks/ looks at the storage before or after an operation.
 * - steps/ takes the storage from one consistent state to the next (steps.h).
 *   It claims entries, and holds and releases their operations.
 * - attempts/ sends an operation to a worker, and interprets the reply.
 * - service/ has the main loop, serves waiting clients and stopping workers,
 *   reports stalls, refusals and conflicts, and recovers from losses.
 *
 * Where to find a rule:
 * - Which changes wait for each other: steps/steps.h.
 * - When a released operation may run, and under which condition:
 *   core/policy/attempt.h.
 * - What happens if a worker dies: attempts/calls.h.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "master/persist/ops/context.h"
#include "master/persist/ops/loss.h"
#include "rpc/server.h"

/* Starts no work before it returns. */
void persister_init(struct persister *p, const struct persister_options *o);
/* Claims no more entries, so that the pending operations can run out.  Returns
 * whether they have, except for those that are held. */
bool persister_drain(struct persister *p);
/* Cancels calls and waits.  Their callbacks run in later loop iterations. */
void persister_stop(struct persister *p);
bool persister_idle(const struct persister *p);
void persister_close(struct persister *p); /* must be stopped and idle */

/* Call for each record that has changed the namespace. */
void persister_applied(struct persister *p, const struct journal_record *r,
		       const struct namespace_result *res);
/* Call when the set of workers has changed. */
void persister_workers_changed(struct persister *p);
/* Call when a worker is low on space.  For a short time, queued entries are
 * claimed without the usual delay. */
void persister_hurry(struct persister *p, uint32_t worker);
/* Call just before the record is submitted to the journal. */
void persister_before_rename(struct persister *p,
			     const struct rename_record *r);

/* Renews a worker's fencing lease (the call `permit`).  Returns an array that
 * `reply` points to, and that the caller frees. */
uint64_t *persister_renew_lease(struct persister *p,
				const struct permit_request *req,
				struct permit_reply *reply);
/* Serves the call `moved`. */
void persister_moved(struct persister *p, struct rpc_call *call,
		     const struct moved_request *req);

/* Stores up to `max` messages about failures and stalls, and returns their
 * number.  The caller frees each. */
unsigned persister_warnings(struct persister *p, char **out, unsigned max);
/* Whether persisting to this mount fails or makes no progress. */
bool persister_is_stalled(const struct persister *p, uint32_t mount);

/* Serve the calls `flush_worker` and `unstored`. */
void persister_flush(struct persister *p, struct rpc_call *call,
		     const struct flush_worker_request *req);
void persister_unstored(struct persister *p, struct rpc_call *call,
			const struct unstored_request *req);
/* Serves the call `recover` (service/recovery.h). */
void persister_recover(struct persister *p, struct rpc_call *call,
		       const struct recover_request *req);
/* Whether a stopping worker still waits for changes to be persisted. */
bool persister_is_flushing(const struct persister *p);

struct persist_numbers {
	uint64_t ops;          /* pending operations */
	uint64_t failing;      /* those whose last attempt has failed */
	uint64_t files, bytes; /* data that only workers have */
	uint64_t age_s;        /* of the oldest of these bytes */
	uint64_t lost;         /* files whose data no live worker has */
	unsigned stalls;       /* a bit for each enum stall that applies */
};

struct persist_numbers persister_numbers(const struct persister *p);

/* The state of a `persist` call.  The caller zeroes it, and keeps it valid
 * until `done`. */
struct persist_wait {
	uint64_t ino, since;
	bool all;
	bool release; /* see PERSIST_REQUEST */
	/* The caller wrote the file: a conflict ends the wait. */
	bool by_writer;
	/* `reply` is NULL if this master is no longer the leader. */
	void (*done)(struct persist_wait *w, const struct persist_reply *reply);

	/* private */
	struct persister *p;
	struct list link;
	/* In `active_waits`, or in the `waits` of an operation. */
	struct list update_link;
	/* What may still be pending: inos of entries, and numbers of move and
	 * delete operations. */
	struct number_list entries, ops;
	/* Pairs of inos: a listed hard link, and the primary of its group. */
	struct number_list links;
	bool has_more;    /* There were too many entries to list them all. */
	bool met_refusal; /* The storage has refused one of them. */
	size_t claimed;   /* how many of `entries` were offered to a round */
	struct timer limit;
};

/* `done` may be called before this returns. */
void persister_wait(struct persister *p, struct persist_wait *w);
/* For a wait that is done: returns 0, or an error if the storage has refused
 * one of its changes. */
int persister_wait_refusal(const struct persist_wait *w, struct err *err);
