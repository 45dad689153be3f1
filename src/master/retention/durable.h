/*
 * Keeps unpersisted data on as many workers as `replication.durable` requires.
 *
 * When the worker set changes, all unpersisted files are scanned for missing
 * replicas.  A worker that has registered is also audited: it is asked whether
 * it still has the drafts that the namespace lists for it.  Missing replicas
 * and wrong lists are repaired (repairs.h).  Runs on the master's loop.
 */
#pragma once

#include "core/namespace/persist_ops.h"
#include "master/retention/repairs.h"

struct durable {
	struct repairs repairs;
	bool begun; /* by the first scan, once the workers are back
		     */
	bool stopped;

	/* The scan of all unpersisted files. */
	struct timer scan;
	unsigned stage; /* the backlog being scanned, from 1; 0: no scan runs */
	struct backlog_view at;
	bool again; /* another scan must follow this one */

	struct draft_audit **audits; /* one per worker that has registered */
	size_t n_audits;
	struct timer late;           /* second audit, for late commits */
	unsigned auditing, counting; /* calls in flight */
};

void durable_init(struct durable *d, struct journal *journal,
		  struct workers *workers, unsigned copies);
void durable_stop(struct durable *d);
bool durable_idle(const struct durable *d);
void durable_close(struct durable *d);

/* Schedules a scan after a change of the workers.  The delay avoids copying the
 * data of a worker that is only restarting. */
void durable_schedule_scan(struct durable *d, uint64_t delay_ms);
/* Schedules an audit: the worker may have lost drafts while it was down. */
void durable_registered(struct durable *d, uint32_t worker);
/* Checks one file for missing replicas. */
void durable_check(struct durable *d, uint64_t ino);

/* The data that keeps decommissioned workers from being stopped. */
struct durable_state {
	bool settled;              /* the numbers are complete */
	struct repairs_state only; /* data that only these workers have */
	uint64_t open_drafts;
};

/* Meant to be polled: each call starts a new count of the open drafts. */
struct durable_state durable_state(struct durable *d);
