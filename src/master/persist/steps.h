/*
 * Write-back in consistent steps (doc/reference/write-path.md).
 *
 * A *change* is an entry that awaits its put, or a pending put, move or delete.
 * Related changes collect in an *open* step.  Its entries are not claimed, so
 * files that come and go meanwhile cost the storage nothing.  The step is *cut*
 * by claiming all its entries at one point of the journal.  Its operations then
 * lead from one state that the tree really had to another.  It *stages* its
 * uploads, waits for the steps that it *follows*, and *publishes* in waves.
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

#include "master/persist/state.h"

void steps_init(struct persister *p);
void steps_close(struct persister *p); /* Call before queues_close(). */
/* Also calls queues_add_new(). */
void steps_applied(struct persister *p, const struct journal_record *r,
		   const struct namespace_result *res);
/* Cuts, stages and publishes the steps that are ready. */
void steps_update(struct persister *p);
/* Looks for lost and returned files without the usual delay. */
void steps_rescan(struct persister *p);

/* Bracket the life of every operation. */
void steps_add_op(struct scheduled_op *op, const struct persist_op_view *v,
		  bool inherited);
void steps_remove_op(struct scheduled_op *op);
/* Call before each operation of an earlier term is added, and after the last.
 */
void steps_before_inherited(struct persister *p, uint64_t number);
void steps_end_inherited(struct persister *p);
void steps_op_staged(struct scheduled_op *op);
/* Call when a put or move has met a conflict.  Returns the time before which
 * its result must not be queued for the journal. */
uint64_t steps_op_conflicts(const struct scheduled_op *op);
/* Call just before the result of a put is queued for the journal. */
void steps_end_overtaken(const struct scheduled_op *put);
/* For a move or the delete of a tree, lists fewer than PERSIST_BATCH files that
 * it is not to delete, because puts will replace them.  Returns their number.
 */
size_t steps_list_spared(const struct scheduled_op *remover,
			 const struct persist_op_view *v, schema_bytes *paths);
/* Whether an earlier operation will change the put's key, or is doing so. */
enum key_state { KEY_FREE, KEY_CONTESTED, KEY_BUSY };
enum key_state steps_key_state(const struct scheduled_op *put);
/* Call when only the deletes of a move remain.  No step waits for those. */
void steps_op_copied(struct scheduled_op *op);
/* Whether the operation's step has other changes. */
bool steps_has_others(const struct scheduled_op *op);

/* Whether the caller may claim the entry.  Otherwise its step will. */
bool steps_bypass(struct persister *p, uint64_t ino);
/* These have steps cut at once, even in the middle of a save. */
void steps_await_op(struct scheduled_op *op);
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
/* Records in the operation's step, if any, that it has advanced or ended. */
void steps_note_advance(const struct scheduled_op *op);
/* Whether any operation of the same step has advanced or ended just now. */
bool steps_is_advancing(const struct scheduled_op *op);
/* These return the stranded step that holds a change, or NULL. */
const struct step *steps_stranding_op(const struct scheduled_op *op);
const struct step *steps_stranding_entry(const struct persister *p,
					 uint64_t ino);
/* Says what that step waits for.  Valid until the next call. */
const char *steps_explain(const struct step *stranded);
uint64_t steps_count_stranded(const struct persister *p);
