/*
 * Delays calls after an election until the workers have found the new leader.
 *
 * A new leader starts with no registered workers, and a client must not mistake
 * a partial worker set for the whole one.  The wait has two stages:
 *
 * 1. Calls for the worker set wait until the workers that were live under the
 *    previous leader have registered.  The leader fetches that set from the
 *    worker with the newest epoch.  If no worker has one, it waits for all
 *    workers in the journal that are not decommissioned.  Under `acached run`
 *    the workers of the job are enough.
 * 2. Commands and jobs that depend on what is cached also wait for the workers'
 *    block reports.
 *
 * Both stages end after three heartbeat intervals, or after nine if workers
 * keep registering.  If the term ends first, waiting calls fail with
 * ERR_NOT_LEADER. Runs on the master's loop.
 */
#pragma once

#include "rpc/client.h"
#include "rpc/server.h"
#include "runtime/loop/awake.h"

struct term;

struct worker_wait {
	bool registering;       /* stage 1 is in progress */
	uint64_t known;         /* number of workers in the journal */
	uint64_t registered_ms; /* time of the latest registration */
	uint32_t next;          /* No worker with a lower id is awaited. */
	bool has_heartbeat;     /* from any worker */
	/* The previous leader's set: the newest epoch of which a worker has
	 * told, and the one that was inherited, with its last id. */
	uint64_t newest_epoch, inherited_epoch;
	uint32_t inherited_last_id;
	uint32_t source; /* the worker to fetch it from next, or 0 */
	bool fetching;
	struct rpc_pending fetch;
	struct awake_timer timeout; /* runs until stage 2 ends */
	struct list calls;          /* waiting for stage 1 */
	struct list commands;       /* waiting for stage 2 */
};

/* Call first, before the other parts of the term are initialized. */
void worker_wait_init(struct worker_wait *w);
void worker_wait_begin(struct term *t);
/* Ends both stages: resumes the jobs and the waiting calls. */
void worker_wait_end(struct term *t);

/* Call after each registration, and after each heartbeat.  `epoch` is that of
 * the worker's set. */
void worker_wait_on_register(struct term *t);
void worker_wait_on_heartbeat(struct term *t, uint32_t worker, uint64_t epoch);

/* Return true if the call has to wait for stage 1 or stage 2, respectively.
 * `handler` is then called again with the same arguments. */
bool wait_for_workers(struct term *t, struct rpc_call *call,
		      const void *request, rpc_handler handler);
bool wait_for_reports(struct term *t, struct rpc_call *call,
		      const void *request, rpc_handler handler);
