/*
 * Processes block reports, in which workers report to the masters which files
 * they have cached.
 *
 * Followers receive the reports too.  A new leader therefore already knows
 * where files are cached, and workers only send it the difference.  This state
 * is neither journalled nor in checkpoints.
 *
 * Reports are incremental and numbered.  They bypass the journal, so a reported
 * file may not be in the namespace yet, or may be gone from it.  Such a file is
 * an *orphan* until the leader finds it in the namespace or has it dropped.
 * Runs on the master's loop.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "master/workers/activity.h"
#include "master/workers/held_blocks.h"
#include "master/workers/holders.h"
#include "wire/messages.h"

/* A worker that has reported. */
struct reporter {
	uint32_t worker;
	uint64_t life, heard; /* id of its process; number of its last report */
	uint64_t seen_ms;     /* loop time */
};

/* A TTL that expired while a worker was unreachable.  The worker still caches
 * the files below `root`. */
struct missed_ttl {
	uint32_t worker;
	uint64_t root;
	uint64_t back_ms; /* when it reported again; 0: not yet */
};

struct reports {
	struct holders holders;
	struct held_blocks blocks;
	struct activity activity; /* from the heartbeats, while leading */
	struct reporter *at;
	size_t n;
	uint64_t *orphans; /* file ids */
	size_t n_orphans, capacity;
	/* The first orphans, deferred until their holders register. */
	size_t n_deferred;
	struct missed_ttl *missed;
	size_t n_missed;
};

void reports_init(struct reports *r);
void reports_close(struct reports *r);

/* Returns the number of the last report from the worker process `life`. 0 means
 * that it must send a full report; the reports of its earlier processes are
 * then discarded. */
uint64_t reports_last_number(struct reports *r, uint32_t worker, uint64_t life);
/* Applies a report.  Returns false if an earlier one is missing, so the worker
 * must send a full report. */
bool reports_apply(struct reports *r, const struct namespace *ns,
		   const struct holds_request *req, uint64_t now_ms);
/* Call with file versions that have been removed from the namespace. */
void reports_stale(struct reports *r, const struct namespace *ns,
		   const uint64_t *files, size_t n);

/* Records an expired TTL on `root` for each worker that has stopped
 * reporting. */
void reports_ttl_ended(struct reports *r, uint64_t root, uint64_t now_ms);
/* Records it for one worker that the leader knows to be unreachable. */
void reports_ttl_missed(struct reports *r, struct missed_ttl missed);

/* Records that the worker still has these files, which it should have
 * dropped. */
void reports_not_dropped(struct reports *r, const struct namespace *ns,
			 uint32_t worker, const uint64_t *files, size_t n);

/* Discards a worker's reports. */
void reports_forget(struct reports *r, uint32_t worker);
/* Discards the reports of a worker that has been silent for an hour.  Each call
 * also frees a slice of the discarded data. */
void reports_expire(struct reports *r, uint64_t now_ms);
/* Discards all reports. */
void reports_clear(struct reports *r);
