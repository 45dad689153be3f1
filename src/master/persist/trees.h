/*
 * The leader's part in the implied conditions of directory moves and recursive
 * removals (core/namespace/conditions/seen_trees.h).  Private to
 * master/persist/.
 */
#pragma once

#include "master/persist/state.h"

/* trees.c: gives the operation its implied condition, if it has one. */
void trees_set_condition(const struct scheduled_op *s,
			 struct persist_op_condition *condition);

/* tree_listing.c: lists moved and removed trees at the call. */

/* Call for each new operation. */
void tree_listing_add(struct scheduled_op *s);
/* Whether the removal's inventory is incomplete.  If so, pauses or fails the
 * attempt. */
bool tree_listing_delays(struct scheduled_op *s);
/* Starts the listings that had to wait. */
void tree_listings_update(struct persister *p);
void tree_listings_stop(struct persister *p);

/* vanished.c: finds moved files that have not arrived. */

/* Call for each new operation, unless it is from before this term. */
void vanished_note_source(struct scheduled_op *s);
/* Ends a move, now or after a check, with the result that its
 * worker has reported or with PERSIST_OP_VANISHED. */
void vanished_end_move(struct scheduled_op *s, const struct persist_op_end *end,
		       uint64_t clear_ms);

/* calls.c: returns NULL unless the reporting worker executes the operation. */
struct scheduled_op *calls_find_op(const struct persister *p,
				   const struct moved_request *req);

/* step_stage.c */

/* Returns the put for which `remover` has spared this path, or 0. */
uint64_t steps_heir(const struct scheduled_op *remover, schema_bytes path);
