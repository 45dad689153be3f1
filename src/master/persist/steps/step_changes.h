/* Keeps the changes of steps in line with the namespace and the journal. */
#pragma once

#include "master/persist/steps/step_graph.h"

/* steps.c */

/* Call when the journal has applied or rejected the claims of the step. */
void step_seal(struct step *s);

/* step_changes.c */

struct step_change *step_change_new(struct steps *all, enum change_kind kind,
				    uint64_t ino);
void step_change_free(struct step_change *c);
/* Returns the change for the current version of an entry, or NULL. */
struct step_change *change_of_entry(const struct steps *all, uint64_t ino);
/* The same, but creates it unless the entry bypasses the steps. */
struct step_change *change_adopt(struct steps *all, uint64_t ino);
/* Moves an unclaimed change to the open step that it belongs to. */
void change_place_again(struct step_change *c);
/* Sets `dir` to the nearest directory that still exists. */
void change_locate(struct step_change *c);
/* Compares the change with the namespace and the workers.  May free it. */
void change_refresh(struct step_change *c);
void step_refresh(struct step *s);
/* Abandons the put.  The change remains if its entry still needs one. */
void change_abandon(struct step_change *c);
uint64_t steps_writer_of(const struct steps *all, uint32_t mount,
			 uint64_t client);
/* Call when the record has created, committed or renamed the entry. */
void steps_entry_changed(struct steps *all, uint64_t ino,
			 const struct journal_record *r, bool replaces);
enum change_kind change_kind_of_op(const struct persist_op_view *v);
/* Returns the change of an entry that has no operation for it, or NULL. */
struct step_change *change_unclaimed(const struct steps *all, uint64_t ino);
void change_attach(struct step_change *c, struct scheduled_op *op);
/* Sets the directory, name and size of the change from its operation. */
void change_set_op(const struct steps *all, struct step_change *c,
		   const struct persist_op_view *op);
/* Puts the change into the open step that it belongs to. */
void change_place(struct steps *all, struct step_change *c, uint32_t mount,
		  enum change_state state);
/* Only marks it there.  Returns that step, which includes `s`. */
struct step *step_take_change(struct step *s, const struct step_change *c);
void move_mark_source(struct step_change *c, const struct persist_op_view *v);
/* Call once for each new operation. */
void steps_add_op(struct scheduled_op *op, const struct persist_op_view *v,
		  bool inherited);
/* Takes a blocked operation out of its step, and ends it with op_skip(). */
void steps_skip_op(struct scheduled_op *op, enum op_skip why, uint64_t heir);

/* step_records.c */

/* Adds the operations that the namespace has created since the last call.
 * `inherited` means that they are from before this term. */
void steps_add_new_ops(struct persister *p, bool inherited);

/* step_inherit.c */

/* Call before each operation of an earlier term is added, and after the last.
 */
void steps_before_inherited(struct persister *p, uint64_t number);
void steps_end_inherited(struct persister *p);
/* Places a change that no record of this term has announced. */
void change_place_noted(struct steps *all, struct step_change *c,
			uint32_t mount, enum change_state state,
			const struct note_view *note);
void op_inherit_note(struct scheduled_op *op, const struct persist_op_view *v);
/* Adds a slice of the entries of earlier terms. */
void changes_inherit(struct steps *all);

/* step_journal.c */

void change_note(struct step_change *c);
/* The same, ahead of all results that are not submitted yet. */
void change_note_at_once(const struct step_change *c);
void step_note_removals_at_once(const struct step *s);
void step_note(struct step *s);
/* Whether a cut would be submitted in this loop iteration. */
bool step_journal_is_free(const struct steps *all);
void step_journal_submit(struct steps *all);

/* step_waits.c */

void step_await(struct step *s, bool urgent);
/* Passes the priority of an awaited step to all that it needs. */
void step_pass_priority(struct step *s);
