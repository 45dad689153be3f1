/*
 * Chooses the moment at which an open step is cut (steps.h).  Any moment is
 * safe, so the times and counts here only choose a good one.
 *
 * Steps that remove, replace or rename run one at a time in a tree, so such a
 * step is not cut while an earlier one runs there.
 */
#pragma once

#include "master/persist/steps/step_graph.h"

/* A step of this size is due.  If it must wait, it takes no more changes. */
#define LARGE_CHANGES 2048

/* Whether the step is quiet, old, large or awaited. */
bool step_is_due(const struct step *s);
/* Whether it has used up its wait for new directories.  A cut can fail because
 * of a change during its claims, and the wait then does not begin again. */
bool step_wait_is_over(const struct step *s);
/* Whether to cut a due step now.  If not, it may have been merged and freed. */
bool step_is_ready(struct step *s);
/* Whether it is a temporary file (core/temp_name.h) that a cut leaves to the
 * next step. */
bool change_awaits_rename(const struct step_change *c);
/* Whether a cut claims any other entry, or leaves it too. */
bool change_is_in_cut(const struct step_change *c);
