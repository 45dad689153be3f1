/*
 * Conflicts: another writer has changed a name in the storage, and a
 * conditional step (core/namespace/condition.h) has found that.
 *
 * The other writer's file keeps the name.  The tree remembers the last
 * CONFLICTS_KEPT conflicts, so that every leader can report them and answer the
 * callers that wait for the storage.
 */

#pragma once

#include "core/namespace/persist_ops.h"

#define CONFLICTS_KEPT 8192
#define CONFLICT_INFIX ".conflict-"
#define CONFLICT_PATH  4097 /* bytes for a path in a storage */

/* What becomes of our file. */
enum conflict_outcome {
	CONFLICT_SET_ASIDE, /* it is renamed to NAME.conflict-ID */
	/* It is removed: all of its writers wait, and get an error. */
	CONFLICT_DROP,
	/* It gets its old name back: the caller of the rename gets an error. */
	CONFLICT_UNDO,
};

/* The condition of a step as it is now; false if there is none.  `tag_step` is
 * the step whose tag an attempt uses: an earlier one if that was given up and
 * had the same content. */
bool persist_ops_condition(const struct namespace *ns,
			   const struct persist_op_view *step,
			   struct persist_op_condition *out,
			   uint64_t *tag_step);
/* Where a conflict would redirect a conditional move; else empty. */
schema_bytes persist_ops_conflict_path(const struct namespace *ns,
				       const struct persist_op_view *step,
				       char buf[CONFLICT_PATH]);

struct conflict {
	uint64_t ino;
	uint32_t mount;
	uint8_t outcome;
	bool name_taken; /* the name was to be absent; else it has changed */
};

/* How many there have ever been. */
uint64_t conflicts_count(const struct namespace *ns);
/* Conflict number `n`, from 0; NULL if it is forgotten. */
const struct conflict *conflicts_get(const struct namespace *ns, uint64_t n);

/* The error for a caller that waits until the storage has this file: -EEXIST,
 * ERR_CHANGED, or 0 if its last change has met no conflict. */
int conflicts_error(const struct namespace *ns, uint64_t ino);
