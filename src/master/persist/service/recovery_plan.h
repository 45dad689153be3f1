/*
 * Plans a recovery: finds the lost and refused files below a path and the
 * changes that are stranded behind them, and turns them into the steps of
 * `recover` records (core/namespace/persist/recover.h).
 *
 * Operations are undone latest first, and lost files are dropped after them.
 * So whatever remains of an interrupted plan is still held, and is planned
 * again.  Private to master/persist/.
 */
#pragma once

#include "core/namespace/persist/recover.h"
#include "core/namespace/security/access.h"
#include "master/persist/steps/step_graph.h"

/* What a step does, for the reply and the log. */
struct recovery_change {
	struct list link;
	size_t step; /* counted from 1 */
	enum recovered_kind kind;
	char path[];
};

struct recovery_plan {
	struct persister *p;
	char *path; /* absolute, without a slash at its end */
	/* The mount of an automatic recovery, or 0.  That leaves refused files
	 * alone, and those whose loss has been known for less than `delay_ms`.
	 */
	uint32_t automatic;
	uint64_t delay_ms;

	/* The result of recovery_plan_make(). */
	struct number_list actions, ids;
	struct map paths; /* of RECOVER_KEEP_PATH, by step, counted from 1 */
	struct number_list ops; /* those to undo, in ascending order */
	uint64_t made, applied; /* as in struct recover_record */
	/* -EACCES; or -EBUSY, if the steps cannot be taken yet. */
	struct err obstacle;
	bool too_early; /* even for a complete list */
	uint64_t counts[RECOVERED_KINDS], expected;
	struct list changes; /* by step; the caller initializes it */

	/* private */
	struct backlog_walk walk;
	const struct access_caller *caller; /* during recovery_plan_make() */
	struct number_list lost, refused, newer; /* ids */
	struct number_list held; /* inos of the stranded entries to release */
	struct map marks;        /* enum recovery_mark, by id */
	struct map chosen;       /* struct scheduled_op of `ops`, by number */
	struct map first_moves;  /* of those, by the id of the moved entry */
	uint64_t known_ms;       /* wall time of the latest loss, or 0 */
};

/* Scans the next slice of the backlogs.  Returns true when it is done. */
bool recovery_plan_scan(struct recovery_plan *plan);
/* Call once, after the scan.  `caller` is NULL for an administrator. */
void recovery_plan_make(struct recovery_plan *plan,
			const struct access_caller *caller);
/* Call after the last record, to persist the entries that were held. */
void recovery_plan_release(struct recovery_plan *plan);
void recovery_plan_close(struct recovery_plan *plan);
