/*
 * Conditional write-back: records what the storage must have at a file's path
 * for an upload (a put) or a rename (a move) to proceed, so that another
 * writer's changes are not overwritten.  Private to core/namespace; other code
 * uses conflicts.h.
 *
 * An exclusive create requires that the name is absent.  An append or in-place
 * edit requires the version that it was based on.  A plain overwrite or rename
 * drops the file's existing conditions, and has only an implied one (seen.h).
 *
 * A file's conditions form a short list in its struct dirty_state: one for the
 * persist operation in progress, and one for the next put.  The leader reads a
 * condition when it starts an attempt.  The condition must therefore track the
 * versions that our own earlier operations give to the stored file.
 *
 * Conditions exist only from FORMAT_0_3 on.
 */

#pragma once

#include <string.h>

#include "base/path.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/written.h"

/* An internal condition.kind: requires the version that the put in progress
 * will produce. */
enum { REQUIRES_LAST_PUT = REQUIRES_VERSION + 1 };

/* Identifies a file that we wrote, when its version is unknown. */
struct fingerprint {
	uint64_t length, mtime_ns;
};

/* `bytes` holds the required version, then the source name of a rename. */
struct condition {
	uint64_t op; /* the operation it applies to; 0: the next put */
	/* An abandoned put of the file version `attempt_id` that may have
	 * reached the storage anyway, or 0. */
	uint64_t attempt_op, attempt_id;
	/* The operation that was in progress for the file that this file has
	 * replaced, or 0. */
	uint64_t replaced_op;
	struct fingerprint print; /* of the required version */
	uint64_t source_dir; /* CONFLICT_UNDO: the ino of the old directory */
	uint32_t next;
	uint16_t source_len;
	uint8_t version_len;
	uint8_t kind, outcome;
	bool unsure; /* as in struct persist_op_condition */
	bool of_move;
	bool sure_before; /* it is unsure only because of `replaced_op` */
	char bytes[];
};

/* A condition outside the arena.  A command builds it before it changes the
 * entries that the condition is derived from. */
struct new_condition {
	uint8_t kind; /* REQUIRES_NOTHING: there is none */
	enum conflict_outcome outcome;
	bool unsure, sure_before;
	uint64_t replaced_op, source_dir;
	struct fingerprint print;
	size_t version_len, source_len;
	char version[VERSION_MAX], source[PATH_NAME_MAX];
	/* The condition of a pending move of the replaced file, if `op` is not
	 * 0.  The new file keeps it until that move ends. */
	struct {
		uint64_t op;
		struct fingerprint print;
		uint8_t kind, version_len;
		bool unsure;
		char version[VERSION_MAX];
	} move;
};

static inline schema_bytes condition_source(const struct condition *c)
{
	return (schema_bytes){ c->bytes + c->version_len, c->source_len };
}

/* For an unconditional operation, returns true if an earlier attempt may have
 * taken effect.  The leader signals that by copying the operation's mode and
 * length into `end`. */
static inline bool condition_was_attempted(const struct persist_op_end *end)
{
	return end->mode != 0;
}

/* For the move `s` of a file that has since been replaced, returns the
 * condition that the replacing file keeps for it, or NULL.  Sets `slot` to that
 * file. */
struct condition *condition_of_replaced_move(const struct namespace *ns,
					     const struct persist_op *s,
					     uint32_t *slot);
/* That move has found another writer's file, so no file of ours has the
 * name. */
void condition_replaced_move_failed(struct namespace *ns, uint32_t slot,
				    const struct condition *kept);

/* Returns the file's condition for the operation `op`, or for its next put if
 * `op` is 0.  Returns NULL if there is none. */
struct condition *condition_find(const struct namespace *ns, uint32_t slot,
				 uint64_t op);
/* Returns true if the file has a pending conditional move.  It cannot be
 * claimed meanwhile, because a conflict would change its name. */
bool conditions_await_move(const struct namespace *ns,
			   const struct dirty_state *l);
/* Returns the arena bytes of the file's conditions. */
size_t conditions_size(const struct namespace *ns, const struct dirty_state *l);
void conditions_free(struct namespace *ns, struct dirty_state *l);
/* Frees the conditions.  The file leaves the backlog if it was there only
 * because of them. */
void conditions_drop(struct namespace *ns, uint32_t slot);

/* Makes the put of a newly named file require that the name is absent. */
void condition_require_absent(struct namespace *ns, uint32_t slot,
			      enum conflict_outcome outcome);

/* Called before a commit replaces the file's version, after sums_subtract(). */
void condition_before_commit(struct namespace *ns, uint32_t slot,
			     const struct commit_record *r);

/* Builds the condition for renaming `slot` over `old`, which may be 0. */
void condition_of_rename(const struct namespace *ns,
			 const struct rename_record *r, uint32_t slot,
			 uint32_t old, struct new_condition *out);
/* The same for moving a primary to the name of `heir` (unlink.c). */
void condition_of_heir(const struct namespace *ns, uint32_t heir,
		       struct new_condition *out);
/* Replaces the file's conditions after a rename has created its operations.
 * `made` is the number of the last operation before those. */
void condition_after_rename(struct namespace *ns, uint32_t slot,
			    const struct new_condition *c, uint64_t made);

/*
 * Called when the primary of a hard-linked file has taken the name of `heir`,
 * whose put is in progress and may have taken effect.
 *
 * The operation that brings the primary to that name must distinguish the
 * heir's object from another writer's, and the length is not enough for that.
 * If the operation is a put, it uses the tag of the heir's put.  If it is a
 * move, the primary adopts the heir's put, whose end then decides the move's
 * condition.
 */
void condition_adopt_put(struct namespace *ns, uint32_t primary, uint32_t heir);
/* Returns true if `s` is an adopted put.  The caller then ends the
 * operation. */
bool condition_end_adopted(struct namespace *ns, uint32_t slot,
			   const struct persist_op *s,
			   const struct persist_op_end *end);

/* Attaches the file's condition to the newest operation, a move that takes the
 * place of a put.  Called after sums_subtract(). */
void condition_bind_move(struct namespace *ns, uint32_t slot);

/* A file may be removed or renamed while the put of its exclusive create is in
 * progress.  That put stays conditional.  The delete that follows it is
 * cancelled unless the put has taken effect, because it would otherwise delete
 * another writer's file. */

/* Returns the file's put in progress if it requires an absent name, or NULL. */
struct persist_op *condition_exclusive_put(const struct namespace *ns,
					   uint32_t slot);
/* Records that the newest operation deletes the object of `put`, which may be
 * NULL. */
void condition_leave_name(struct namespace *ns, struct persist_op *put);
/* Returns true if such a put has ended without effect, and cancels its
 * delete. */
bool condition_end_cleanup(struct namespace *ns, const struct persist_op *s,
			   const struct persist_op_end *end);

/* Called when a put has claimed the file. */
void condition_claimed(struct namespace *ns, uint32_t slot, uint64_t op);
/* Called when an operation on the file has ended without a conflict. */
void condition_op_ended(struct namespace *ns, uint32_t slot,
			const struct persist_op *s,
			const struct persist_op_end *end);
/* Called when an operation on a removed file has ended.  Updates the condition
 * of the file that has replaced it, if any. */
void condition_replaced_op_ended(struct namespace *ns,
				 const struct persist_op *s,
				 const struct persist_op_end *end);
/* An operation has changed the stored version from `was` to `version` without
 * changing the content.  If either is empty, the version is now unknown. */
void condition_follow(struct namespace *ns, uint32_t slot, schema_bytes was,
		      schema_bytes version);

/* conflicts.c */

/* Arena space for the log, an operation with its path nodes, and the other
 * writer's entry. */
#define CONFLICT_SPACE (UINT64_C(1) << 20)

/* Applies an end with PERSIST_OP_CONFLICT.  The operation stays pending if its
 * condition was dropped meanwhile, or if it is a move that is redirected to the
 * conflict name. */
void conflict_resolve(struct namespace *ns, struct persist_op *s,
		      const struct persist_op_end *end);
/* The same for the failed implied condition of a file that still has the name.
 * The operation stays pending if no conflict name is available. */
void conflict_set_aside(struct namespace *ns, struct persist_op *s,
			uint32_t slot, const struct persist_op_end *end);
/* Ends a delete without effect. */
void conflict_drop_removal(struct namespace *ns, struct persist_op *s);
/* Returns `path` plus a suffix that is unique to this operation and cluster.
 * The name is truncated if necessary.  The result is empty if the suffix does
 * not fit. */
schema_bytes conflict_path(const struct namespace *ns, uint64_t op,
			   schema_bytes path, char buf[CONFLICT_PATH]);
/* Called when the move `s` has not found the file's spilled upload.  The writer
 * gets an error, and all names of the file are reloaded from the storage. */
void conflict_lose_spill(struct namespace *ns, const struct persist_op *s,
			 uint32_t slot);
/* Returns the arena bytes of the conflict log. */
size_t conflicts_size(const struct namespace *ns);
