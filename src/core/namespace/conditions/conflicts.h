/*
 * Write conflicts: a conditional write-back (condition.h) has found that
 * another writer changed the same name in the storage.
 *
 * The other writer's file keeps the name.  The namespace logs the last
 * CONFLICTS_KEPT conflicts, so that any leader can report them and can reply to
 * callers that are waiting for the storage.
 */

#pragma once

#include "core/namespace/persist/persist_ops.h"

#define CONFLICTS_KEPT 8192
#define CONFLICT_INFIX ".conflict-"
#define CONFLICT_PATH  4097 /* buffer size for a path in a storage */

/* What happens to our file after a conflict. */
enum conflict_outcome {
	CONFLICT_SET_ASIDE, /* it is renamed to NAME.conflict-ID */
	/* It is removed.  All its writers are still waiting, and get an
	 * error. */
	CONFLICT_DROP,
	/* The rename is undone, and its caller gets an error. */
	CONFLICT_UNDO,
};

/* Gets the current condition of a persist operation, or returns false if it has
 * none.  `tag_op` is the operation whose tag the attempt must use (see struct
 * ufs_write).  That is an earlier one if it had the same content and was
 * abandoned. */
bool persist_ops_condition(const struct namespace *ns,
			   const struct persist_op_view *op,
			   struct persist_op_condition *out, uint64_t *tag_op);
/* For the move of a file that has since been edited or conditionally replaced,
 * returns the stored version on which that change is based.  May be empty. */
schema_bytes persist_ops_base_version(const struct namespace *ns,
				      const struct persist_op_view *move);
/* Returns the path to which a conflict would redirect a conditional move.  It
 * is empty for any other operation. */
schema_bytes persist_ops_conflict_path(const struct namespace *ns,
				       const struct persist_op_view *op,
				       char buf[CONFLICT_PATH]);

/* For the put of an append or a change in place, returns the path of the object
 * that was edited.  It is empty for any other operation. */
schema_bytes persist_ops_edited_path(const struct namespace *ns,
				     const struct persist_op_view *op);

struct conflict {
	uint64_t ino;
	uint32_t mount;
	uint8_t outcome;
	/* The name had to be absent; else its version changed. */
	bool name_taken;
};

/* Returns the number of conflicts over the cluster's life. */
uint64_t conflicts_count(const struct namespace *ns);
/* Returns conflict `n`, counting from 0, or NULL if it has left the log. */
const struct conflict *conflicts_get(const struct namespace *ns, uint64_t n);

/* Returns the error for a caller that waits for this file to be persisted:
 * -EEXIST, ERR_CHANGED, or 0 if its last change had no conflict. */
int conflicts_error(const struct namespace *ns, uint64_t ino);
