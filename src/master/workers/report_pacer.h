/*
 * Spreads large block reports over loop iterations.
 *
 * After a restart of a master, all workers send full reports at once.  Each
 * iteration applies about REPORT_FILES_PER_TURN files, and further reports wait
 * in order of arrival.  A worker sends its next report only after the reply, so
 * at most one per worker waits.  Runs on the master's loop.
 */
#pragma once

#include "rpc/server.h"
#include "runtime/loop/loop.h"

#define REPORT_FILES_PER_TURN 10000

struct report_pacer {
	/* private */
	struct loop *loop;
	void (*still_waiting)(void *owner, uint32_t worker);
	void *owner;
	struct list waiting;
	size_t files; /* applied in this iteration */
	bool resuming;
	uint64_t notify_ms;
	struct timer turn;
};

struct paced_report {
	struct rpc_call *call;
	const void *request;
	rpc_handler handler;
	uint32_t worker;
	size_t files; /* in the report */
};

/* `still_waiting` is called each second for each worker whose report waits,
 * because it sends no heartbeat meanwhile.  `owner` is also the handlers' role.
 */
void report_pacer_init(struct report_pacer *p, struct loop *loop,
		       void (*still_waiting)(void *owner, uint32_t worker),
		       void *owner);
/* Fails the calls that wait. */
void report_pacer_stop(struct report_pacer *p);

/* Returns true if the report has to wait.  Its handler is then called again
 * with the same arguments. */
bool report_pacer_defers(struct report_pacer *p, struct paced_report report);
