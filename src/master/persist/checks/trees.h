/*
 * The leader's part in the implied conditions of directory moves and recursive
 * removals (core/namespace/conditions/seen_trees.h).
 */
#pragma once

#include "master/persist/ops/op.h"

/* tree_listing.c: lists moved and removed trees at the call. */

/* Call for each new operation. */
void tree_listing_add(struct scheduled_op *s);
/* Returns -EINPROGRESS while the inventory of a removal is incomplete, or the
 * error of its last listing. */
int tree_listing_check(struct scheduled_op *s, struct err *err);
/* Starts the listings that had to wait. */
void tree_listings_update(struct persister *p);
void tree_listings_stop(struct persister *p);

/* vanished.c: finds moved files that have not arrived. */

/* Call for each new operation, unless it is from before this term. */
void vanished_note_source(struct scheduled_op *s);
/* Ends the move of a directory, now or after a check, with the result that its
 * worker has reported or with PERSIST_OP_VANISHED. */
void vanished_end_dir_move(struct scheduled_op *s,
			   const struct persist_op_end *end, uint64_t clear_ms);
