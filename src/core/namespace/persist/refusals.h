/*
 * Persist operations that the storage will never accept.  Such an operation
 * ends with PERSIST_OP_REFUSED, and no data is discarded:
 *
 * - The entry of a refused put keeps its draft, and is held (HELD_REFUSED)
 *   until it is renamed, committed or explicitly persisted.
 * - A refused move or delete has *leftovers*: objects that stay at its path.
 *   They reappear there in the namespace.
 *
 * Changes that were made while the leftovers were invisible are *guarded*: they
 * are refused where they would replace or delete an object.  A new file whose
 * name a leftover has is persisted under a conflict name (conflicts.h).
 *
 * A log keeps the causes of the latest refusals.  It also has the moves that
 * another program has kept from taking effect as they were asked for.
 */
#pragma once

#include "core/namespace/persist/persist_ops.h"

#define REFUSALS_KEPT   256
#define REFUSAL_WHY_MAX 512

/* Further values of refusal.kind.  Both need FORMAT_0_10. */
enum {
	/* The source of a move had vanished.  The path is its target. */
	REFUSAL_VANISHED = 64,
	/* A directory's move found a name taken.  The path is the conflict name
	 * of our file. */
	REFUSAL_COLLIDED,
};

/* Stored in checkpoints, so its layout must not change. */
struct refusal {
	uint64_t ino;
	uint64_t applied, time_ms; /* of the record that ended the operation */
	uint32_t mount, trouble;
	uint16_t path_len, why_len;
	uint8_t kind; /* enum persist_op_kind, or one of the above */
	char path[];  /* in the storage; the cause follows after a NUL */
};

static inline const char *refusal_why(const struct refusal *r)
{
	return r->path + r->path_len + 1;
}

/* Counts the refusals over the cluster's life. */
uint64_t refusals_count(const struct namespace *ns);
/* Returns refusal number `n`, from 0.  Returns NULL if it is no longer kept, or
 * if a later operation has superseded it. */
const struct refusal *refusals_get(const struct namespace *ns, uint64_t n);
/* Returns the latest refusal of this entry, or NULL. */
const struct refusal *refusals_find(const struct namespace *ns, uint64_t ino);
/* Returns its cause, or "". */
const char *refusals_cause(const struct namespace *ns, uint64_t ino);

/* Whether the pending operation may get the result PERSIST_OP_REFUSED.  The
 * move of a spilled file then continues to its conflict name, but only once. */
bool refusals_may_end(const struct namespace *ns, uint64_t op);
/* Whether the operation must not start yet, because it may become guarded when
 * a refused one is settled. */
bool refusals_delay(const struct namespace *ns,
		    const struct persist_op_view *op);
/* Whether a missing name is the target of a refused move, and so may reappear
 * when that is settled.  This is false for leftovers: a writer that waited for
 * them to reappear would replace them without a guard. */
bool refusals_hide_name(const struct namespace *ns, uint64_t dir,
			schema_bytes name);

/* Guards all pending changes of a mount.  Only for a namespace that is in no
 * journal yet.  It must have been migrated. */
void refusals_guard_mount(struct namespace *ns, uint32_t mount);
/* Marks all pending changes as *restored* from a backup.  There must be some.
 * This too is only for a namespace that is in no journal yet. */
void refusals_mark_restored(struct namespace *ns);
bool refusals_op_is_restored(const struct namespace *ns,
			     const struct persist_op_view *op);
