/*
 * Plans a recovery: finds the lost and refused files below a path and the
 * operations that are held behind them, and turns them into the steps of
 * `recover` records (core/namespace/persist/recover.h).
 *
 * Operations are undone latest first, and lost files are dropped after them.
 * So whatever remains of an interrupted plan is still held, and is planned
 * again.  Private to master/persist/.
 */
#pragma once

#include "core/namespace/persist/recover.h"
#include "core/namespace/security/access.h"
#include "master/persist/state.h"

/* Why a directory or file matters to a plan. */
enum recovery_mark {
	MARK_AFFECTED = 1, /* it is or has a file that is lost or kept */
	MARK_SPARED = 2,   /* it has a lost file that the plan leaves alone */
	MARK_RESTORES = 4, /* a removal in it is undone */
	MARK_JUDGED = 8,   /* recovery_dirs.c has considered it */
	MARK_PARTIAL = 16, /* and has found it incomplete */
};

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
	struct number_list lost, refused, unclaimed; /* ids */
	struct map marks;        /* enum recovery_mark, by id */
	struct map chosen;       /* struct scheduled_op of `ops`, by number */
	struct map first_losses; /* struct pending_change, by ino of a tree */
	struct map series;       /* recovery_dirs.c */
	uint64_t known_ms;       /* wall time of the latest loss, or 0 */
};

/* Scans the next slice of the backlogs.  Returns true when it is done. */
bool recovery_plan_scan(struct recovery_plan *plan);
/* Call once, after the scan.  `caller` is NULL for an administrator. */
void recovery_plan_make(struct recovery_plan *plan,
			const struct access_caller *caller);
void recovery_plan_close(struct recovery_plan *plan);

/* For recovery_dirs.c. */

/* Adds `marks` to those of an entry, and returns the earlier ones. */
unsigned recovery_mark(struct recovery_plan *plan, uint64_t id, unsigned marks);
/* Whether the entry has changed since the loss became known. */
bool recovery_is_newer(const struct recovery_plan *plan,
		       const struct inode_view *v);
/* Whether an operation to undo moves or deletes a directory at, above or below
 * the entry. */
bool recovery_is_covered(struct recovery_plan *plan,
			 const struct inode_view *v);

/* recovery_dirs.c */

/* Notes that the removal of the directory with this absolute path is undone. */
void recovery_dirs_restored(struct recovery_plan *plan, const char *path);
/* Returns the incomplete directory that a lost file leaves, unless it has been
 * returned before.  Otherwise returns 0. */
uint64_t recovery_dirs_partial(struct recovery_plan *plan,
			       const struct inode_view *lost);
