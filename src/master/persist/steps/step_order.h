/* Orders, stages and releases the operations within a step (steps.h). */
#pragma once

#include "master/persist/steps/step_graph.h"

/* step_order.c */

/* These add operations to a pointer_list, once in the search `visits`. */
void op_collect(void *list, struct order_entry *e);
void op_collect_blockers(const struct scheduled_op *op,
			 struct pointer_list *out);
void ops_sort_by_order(struct pointer_list *ops);

/* Sets `in_series` of the step's changes. */
void step_find_series(struct step *s);
/* Makes the step follow those whose operations block its own. */
void step_follow_blockers(struct step *s);
/* Assigns waves. */
void step_plan(struct step *s);
/* Sorts the held changes by wave. */
void step_sort(struct step *s);
/* Releases the held operation, and those that must make way for it. */
void change_release(struct step_change *c);
/* Releases the operation alone.  Steps do not wait for removals and
 * directories, so those changes are freed. */
void steps_release_op(struct scheduled_op *op);
void op_release_directories(struct scheduled_op *op);

/* The waves of a step, and the first of each further tier. */
enum {
	WAVE_DATA,
	WAVE_SERIES,
	WAVE_MARKERS,
	WAVE_REPLACEMENTS = 1 << 26,
	WAVE_AFTER_REMOVAL = 2 << 26,
	WAVE_POINTERS = 3 << 26,
	WAVE_REMOVALS = 4 << 26,
};

/* step_overtake.c */

/* Lets the puts of a step that is being cut overtake its removals. */
void step_defer_removals(struct step *s);

/* step_stage.c */

/* Call after step_plan().  Moves the puts to stage to CHANGE_STAGING. */
void step_choose_staging(struct step *s);
/* Stages the puts whose keys are no longer contested.  Returns whether any.
 * Otherwise the held changes are sorted by wave. */
bool step_stage_declined(struct step *s);
