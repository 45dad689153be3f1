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
#include "master/workers/slot_set.h"
#include "wire/messages.h"

/* A report with so many files may be one part of a full report. */
#define REPORT_MANY_FILES 10000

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
	struct map reporters;     /* by worker id */
	/* The slots that may have an orphan, and those with an orphan whose
	 * holder has not registered. */
	struct slot_set orphans, deferred;
	uint64_t sweep_ms, expire_ms; /* when reports_expire() next does each */
	uint64_t began_ms;            /* when it was first called; 0: never */
	struct missed_ttl *missed;
	size_t n_missed;
};

void reports_init(struct reports *r);
void reports_close(struct reports *r);

/* Returns the number of the last report from the worker process `life`. 0 means
 * that it must send a full report; the reports of its earlier processes are
 * then unconfirmed (holders_begin_report()). */
uint64_t reports_last_number(struct reports *r, uint32_t worker, uint64_t life);
/* Applies a report.  Returns false if an earlier one is missing, so the worker
 * must send a full report. */
bool reports_apply(struct reports *r, const struct namespace *ns,
		   const struct holds_request *req, uint64_t now_ms);
/* Call with file versions that have been removed from the namespace. */
void reports_stale(struct reports *r, const struct namespace *ns,
		   const uint64_t *files, size_t n);

/* Takes a slot from `orphans`, and gets up to `max` of its orphans.  Returns
 * their number, which may be 0. */
unsigned reports_take_orphans(struct reports *r, const struct namespace *ns,
			      uint64_t *out, unsigned max);

/* Makes the deferred orphans due again.  Returns false if that has to wait
 * until `orphans` is empty. */
bool reports_resume_deferred(struct reports *r);

/* Records an expired TTL on `root` for each worker that has stopped
 * reporting. */
void reports_ttl_ended(struct reports *r, uint64_t root, uint64_t now_ms);
/* Records it for one worker that the leader knows to be unreachable. */
void reports_ttl_missed(struct reports *r, struct missed_ttl missed);

/* Records that the worker still has these files, which it should have
 * dropped. */
void reports_not_dropped(struct reports *r, const struct namespace *ns,
			 uint32_t worker, const uint64_t *files, size_t n);

/* Whether the files of the worker are unknown: no full report of it has
 * arrived, and it may have been silent for less than an hour. */
bool reports_lack(const struct reports *r, uint32_t worker, uint64_t now_ms);

/* Whether a full report of the worker has arrived, and is still kept. */
bool reports_have_all(const struct reports *r, uint32_t worker);

/* Discards a worker's reports. */
void reports_forget(struct reports *r, uint32_t worker);
/* Discards the reports of a worker that has been silent for an hour.  It also
 * frees a slice of the discarded data.  Frequent calls are cheap. */
void reports_expire(struct reports *r, uint64_t now_ms);
/* Discards all reports. */
void reports_clear(struct reports *r);
