/*
 * Notes on pending changes, from which a new leader rebuilds the steps of
 * write-back (master/persist/steps/steps.h).  They exist from FORMAT_0_5 on.
 *
 * The namespace itself notes who has made each change, and when.  The leader
 * adds a struct persist_note, which the namespace does not interpret.  The next
 * change of an entry clears that part.  A full namespace takes no notes.
 */
#pragma once

#include "core/namespace/namespace.h"

struct note_view {
	uint64_t client; /* of the record's stamp */
	uint64_t at;     /* namespace_totals.applied */
	struct persist_note leader;
};

/* Gets the note of a pending operation by its number, or of an entry in a
 * backlog by its ino.  Returns false, and zeroes `out`, if there is none. */
bool notes_get(const struct namespace *ns, bool of_op, uint64_t id,
	       struct note_view *out);

/* For core/namespace only.  An entry is identified by the ref of its dirty
 * state. */

static inline uint64_t note_of_op(uint64_t number)
{
	return number << 1 | 1;
}

static inline uint64_t note_of_entry(uint32_t dirty)
{
	return (uint64_t)dirty << 1;
}

/* Notes that the current record has made this change. */
void notes_touch(struct namespace *ns, uint64_t key);
/* Gives a change the client and position of another one. */
void notes_copy(struct namespace *ns, uint64_t from, uint64_t to);
void notes_drop(struct namespace *ns, uint64_t key);
void notes_apply(struct namespace *ns, const struct persist_note *note);
/* Returns the arena bytes of all notes. */
size_t notes_size(const struct namespace *ns);
