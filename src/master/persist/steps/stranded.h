/* Losses: holds the changes that depend on a lost or refused file (steps.h). */
#pragma once

#include "master/persist/steps/step_graph.h"

/* Returns the draft that an entry's put needs; none once it is staged. */
struct staged stranded_draft_of(const struct steps *all, uint64_t ino);
bool stranded_draft_is_gone(const struct steps *all,
			    const struct staged *draft);
/* Sets `is_lost` and `is_refused` of a file. */
void stranded_check(struct step_change *c);
/* Moves the lost files of the step, and all that depends on them, to a new
 * stranded step. */
void stranded_split(struct step *s);
/* Strands those changes of a step being cut that an earlier loss holds. */
void stranded_hold(struct step *s);
void stranded_add(struct step *stranded, struct step_change *c);
/* Whether the directory is new, and lacks a lost or held file. */
bool stranded_has_unit(const struct steps *all, uint64_t dir);
/* Turns a lost file that was removed into a tombstone. */
void stranded_bury(struct step_change *c);
/* Adds a tombstone near the change, for a file that an earlier leader knew. */
void stranded_orphan(struct step *stranded, const struct step_change *near);
/* Whether the change may be a marker for a lost file of the step. */
bool stranded_holds_marker(const struct step *stranded,
			   const struct step_change *c);
/* Call for each new file, and for each removal of `id` from `dir`. */
void stranded_committed(struct step_change *c);
void stranded_removed(struct steps *all, uint64_t dir, uint64_t id);
/* Lets an entry that a recovery has dealt with start afresh. */
void stranded_release(struct steps *all, uint64_t ino);
/* Returns whether to reopen the step, because its lost files are back or
 * replaced.  Otherwise it may have been freed. */
bool stranded_examine(struct step *s);
