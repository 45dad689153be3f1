/*
 * Keeps unpersisted data on as many workers as `replication.durable` requires.
 *
 * A new leader scans all unpersisted files, and indexes them by worker.
 * When a worker is lost, leaves or registers, only its files are checked for
 * missing replicas.  A worker that has registered is also audited: it is asked
 * whether it still has the drafts that the namespace lists for it.  Missing
 * replicas and wrong lists are repaired (repairs.h).  Runs on the master's
 * loop.
 */
#pragma once

#include "core/namespace/persist/persist_ops.h"
#include "master/retention/repairs.h"

struct durable {
	struct repairs repairs;
	bool begun; /* by the first scan, once the workers are back
		     */
	bool stopped;

	uint64_t visited; /* files, since the term began */

	struct timer scan; /* until the changes of workers are looked at */
	struct timer slice, second_scan;
	/* The first scan: the backlog being scanned, from 1; 0: no scan runs.
	 */
	unsigned stage;
	struct backlog_view at;
	bool indexed; /* the first scan has begun */

	struct map by_worker;        /* of struct draft_holder */
	struct list walks;           /* workers whose files are being checked */
	unsigned auditing, counting; /* calls in flight */
};

void durable_init(struct durable *d, struct journal *journal,
		  struct workers *workers, unsigned copies);
void durable_stop(struct durable *d);
bool durable_idle(const struct durable *d);
void durable_close(struct durable *d);

/* Schedules a check of the files of the workers that have changed.  The delay
 * avoids copying the data of a worker that is only restarting. */
void durable_schedule_scan(struct durable *d, uint64_t delay_ms);
/* Schedules an audit: the worker may have lost drafts while it was down. */
void durable_registered(struct durable *d, uint32_t worker);
/* Call when a worker has been decommissioned or recommissioned. */
void durable_decommissioned(struct durable *d, uint32_t worker);
/* Call with the result of each applied record. */
void durable_changed(struct durable *d, const struct namespace_result *res);
/* Call when a commit or a repair has listed workers for a file. */
void durable_index(struct durable *d, uint64_t ino);
/* The same, and checks the file for missing replicas. */
void durable_check(struct durable *d, uint64_t ino);

/* Whether a file may have its draft on this absent worker, and on no live one.
 * Meant to be polled: each call checks a slice from *cursor, which starts at 0.
 */
bool durable_depends_on(struct durable *d, uint32_t worker, uint64_t *cursor);

/* The data that keeps decommissioned workers from being stopped. */
struct durable_state {
	bool settled;              /* the numbers are complete */
	struct repairs_state only; /* data that only these workers have */
	uint64_t open_drafts;
};

/* Meant to be polled: each call starts a new count of the open drafts. */
struct durable_state durable_state(struct durable *d);

/* The unpersisted files that have too few replicas. */
uint64_t durable_under_replicated(const struct durable *d);
/* Whether that number reflects all changes of the workers. */
bool durable_is_settled(const struct durable *d);
