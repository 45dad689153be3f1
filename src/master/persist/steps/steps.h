/*
 * Write-back in consistent steps (doc/reference/write-path.md).
 *
 * A *put* is an upload.  A *writer* is one job, or one client of the cluster.
 * A *change* is an entry that awaits its put, or a pending put, move or delete.
 * Related changes collect in an *open* step.  Its entries are not claimed, so
 * files that come and go meanwhile cost the storage nothing.  The step is *cut*
 * by claiming all its entries at one point of the journal.  Its operations then
 * lead from one state that the tree really had to another.  It *stages* its
 * uploads, waits for the steps that it *follows*, and *publishes* in waves.
 *
 * A step *holds* each of its operations until it *releases* it, wave by wave:
 * new large files, new small files, replacements and moves, replaced small
 * files such as `latest`, and last the removals.  So a removal is released only
 * when its step, and all steps that this follows, have stored their uploads and
 * the targets of their moves.  A step with a removal follows the earlier steps
 * of its writer, and the earlier uploads below the removed entry's parent.
 * There are these exceptions:
 * - If nothing else is pending in the mount, a removal needs no step.
 * - One that a put or move needs out of its way is released with that.
 * - One whose path a put of its step has replaced is skipped.
 * - One that waits for a file with a conflict is dropped: the object stays.
 * - One that waits for a lost or refused file stays held until that file is
 *   back or written again, or until a recovery, or a rename of its directory,
 *   undoes the removal.
 * - `acached fs persist --release` releases it at once.
 * A released operation still waits for earlier ones on overlapping paths, and
 * for the reasons in core/policy/attempt.h.
 *
 * A step that cannot be completed is *reopened*: it merges with the later
 * changes, and is cut again.  That is always safe, because it only holds more.
 *
 * - step_changes.h finds the changes of records, and journals cuts and notes.
 * - step_graph.h decides which steps merge, and which follow each other.
 * - step_cut.h decides when a step is cut.
 * - step_order.h orders and stages the operations within a step.
 * - step_conflict.c drops the removals that wait for a conflicting file.
 * - stranded.h holds the changes that depend on a lost or refused file.
 * - steps.c takes a step through its states, and step_waits.c hurries it.
 *
 * A *position* is a value of namespace_totals.applied.
 */
#pragma once

#include "master/persist/ops/op.h"

/* Also adds the operations of earlier terms. */
void steps_init(struct persister *p);
void steps_close(struct persister *p); /* Call before ops_close(). */
/* Also adds the operations that the record has created. */
void steps_applied(struct persister *p, const struct journal_record *r,
		   const struct namespace_result *res);
/* Cuts, stages and publishes the steps that are ready. */
void steps_update(struct persister *p);
/* Looks for lost and returned files without the usual delay. */
void steps_rescan(struct persister *p);
/* Call just before the record is submitted to the journal. */
void steps_before_rename(struct persister *p, const struct rename_record *r);

/* These observe the operations (struct op_observer). */
void steps_await_op(struct scheduled_op *op);
void steps_note_advance(const struct scheduled_op *op);
void steps_op_staged(struct scheduled_op *op);
/* Call when a put or move has met a conflict.  Returns the time before which
 * its result must not be queued for the journal. */
uint64_t steps_op_conflicts(const struct scheduled_op *op);
/* Call just before the result of a put is queued for the journal. */
void steps_end_overtaken(const struct scheduled_op *put);
void steps_remove_op(struct scheduled_op *op);

/* What the attempts at an operation need to know of its step. */
struct op_role {
	bool in_step;
	bool has_others; /* That step has, or has had, other changes. */
	bool is_parent;  /* a directory whose files a step is publishing */
	/* The put runs ahead of the removal of its path.  If that is `unseen`,
	 * nothing tells the put which version it will find. */
	bool overtakes, overtakes_unseen;
	bool overwrites;    /* Its name has a stored file, and so no link. */
	bool is_contested;  /* An earlier operation will change its path. */
	bool spares;        /* An attempt has left objects for later puts. */
	uint32_t stage_dir; /* 1 + the length of that part of its path, or 0 */
	uint64_t made_ms;   /* when the job made the change */
};

struct op_role steps_role(const struct scheduled_op *op);
/* Call before each attempt.  Returns whether the put is to be staged, and must
 * wait because an earlier operation is changing its key. */
bool steps_key_is_busy(struct scheduled_op *op);
/* For a move or the delete of a tree, lists fewer than PERSIST_BATCH files that
 * it is not to delete, because puts will replace them.  Returns their number.
 * `is_checked` means that the attempt has an implied condition. */
size_t steps_list_spared(struct scheduled_op *remover,
			 const struct persist_op_view *v, bool is_checked,
			 schema_bytes *paths);
/* Returns the put for which `remover` has spared this path, or 0. */
uint64_t steps_heir(const struct scheduled_op *remover, schema_bytes path);
/* Call when only the deletes of a move remain.  No step waits for those. */
void steps_op_copied(struct scheduled_op *op);

/* Whether the caller may claim the entry.  Otherwise its step will. */
bool steps_bypass(struct persister *p, uint64_t ino);
/* These have steps cut at once, even in the middle of a save. */
void steps_await_entry(struct persister *p, uint64_t ino, bool urgent);
void steps_hurry(struct persister *p, uint32_t worker, uint64_t until_ms);
/* Lets a file go ahead of its step if it depends on nothing there. */
void steps_expedite(struct persister *p, uint64_t ino);
/* Does nothing unless the operation is a held removal. */
void steps_release_removal(struct scheduled_op *op);

/* These return the operation at the end of the chain of waits.  For an entry,
 * that may be NULL. */
struct scheduled_op *steps_cause(struct scheduled_op *op);
struct scheduled_op *steps_cause_of_entry(const struct persister *p,
					  uint64_t ino);
/* Whether any operation of the same step has advanced or ended just now. */
bool steps_is_advancing(const struct scheduled_op *op);
/* These return the stranded step that holds a change, or NULL. */
const struct step *steps_stranding_op(const struct scheduled_op *op);
const struct step *steps_stranding_entry(const struct persister *p,
					 uint64_t ino);
/* Says what that step waits for.  Valid until the next call. */
const char *steps_explain(const struct step *stranded);
uint64_t steps_count_stranded(const struct persister *p);
