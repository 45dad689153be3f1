/*
 * Conditions: what the storage must have at a file's name for a put or a move
 * to go there.  For the core's own files; others see
 * core/namespace/conflicts.h.
 *
 * An exclusive create requires that the name is absent.  An append or an edit
 * in place requires the version that it was made from.  A plain overwrite or
 * rename has no condition, and drops those of the file.
 *
 * A file's conditions are a short list in its struct lag: one for a step that
 * is under way, and one for the next put.  The leader reads a condition when it
 * begins an attempt, so the condition follows the versions that our own earlier
 * steps give to the stored file.
 *
 * A tree that is not upgraded (core/namespace/format.h) has no conditions.
 */

#pragma once

#include <string.h>

#include "base/path.h"
#include "core/namespace/conflicts.h"
#include "core/namespace/written.h"

/* A condition.kind beside those of enum step_requires: the version that the put
 * under way will give to the file. */
enum { REQUIRES_LAST_PUT = REQUIRES_VERSION + 1 };

/* How a file of ours is recognized when its version is not known. */
struct fingerprint {
	uint64_t length, mtime_ns;
};

/* The version and the name of the source follow. */
struct condition {
	uint64_t step; /* that it applies to; 0: the next put */
	/* A put of the version `attempt_id` that was given up, and may have
	 * reached the storage all the same; or 0. */
	uint64_t attempt_step, attempt_id;
	/* The step of the file that this one has replaced, if one was under
	 * way; or 0. */
	uint64_t replaced_step;
	struct fingerprint print; /* of the required version */
	uint64_t source_dir; /* CONFLICT_UNDO: the ino of the old directory */
	uint32_t next;
	uint16_t source_len;
	uint8_t version_len;
	uint8_t kind, outcome;
	bool unsure; /* as in struct persist_op_condition */
	bool of_move;
	bool sure_before; /* only `replaced_step` makes it unsure */
	char bytes[];
};

/* A condition outside the arena, so that a command can make it before it
 * changes the entries that it is made from. */
struct new_condition {
	uint8_t kind; /* REQUIRES_NOTHING: there is none */
	enum conflict_outcome outcome;
	bool unsure, sure_before;
	uint64_t replaced_step, source_dir;
	struct fingerprint print;
	size_t version_len, source_len;
	char version[VERSION_MAX], source[PATH_NAME_MAX];
	/* The condition of a pending move of the replaced file, if `step` is
	 * not 0.  The new file keeps it until that move ends. */
	struct {
		uint64_t step;
		struct fingerprint print;
		uint8_t kind, version_len;
		bool unsure;
		char version[VERSION_MAX];
	} move;
};

static inline bool is_at_or_below(schema_bytes path, schema_bytes top)
{
	return path.len >= top.len && memcmp(path.ptr, top.ptr, top.len) == 0 &&
	       (path.len == top.len ||
		((const char *)path.ptr)[top.len] == '/');
}

static inline schema_bytes condition_source(const struct condition *c)
{
	return (schema_bytes){ c->bytes + c->version_len, c->source_len };
}

/* For a step without a condition: whether an earlier attempt may have taken
 * effect.  The leader says so by giving the end the step's own mode and length.
 */
static inline bool condition_was_attempted(const struct persist_op_end *end)
{
	return end->mode != 0;
}

/* The condition that a file keeps for `s`, a move of a file that it has
 * replaced; or NULL.  Sets `slot` to the file that keeps it. */
struct condition *condition_of_replaced_move(const struct namespace *ns,
					     const struct step *s,
					     uint32_t *slot);
/* That move has met another writer's file, so nothing of ours has the name. */
void condition_replaced_move_failed(struct namespace *ns, uint32_t slot,
				    const struct condition *kept);

/* The condition of a file for that step, or with 0 for its next put; or NULL.
 */
struct condition *condition_find(const struct namespace *ns, uint32_t slot,
				 uint64_t step);
/* Whether a conditional move of the file waits.  The file is not claimed
 * meanwhile, because a conflict would give it another name. */
bool conditions_await_move(const struct namespace *ns, const struct lag *l);
/* What they take of the arena. */
size_t conditions_size(const struct namespace *ns, const struct lag *l);
void conditions_free(struct namespace *ns, struct lag *l);
/* Frees them, and takes the file out of the backlog if it was there for them.
 */
void conditions_drop(struct namespace *ns, uint32_t slot);

/* The file has a new name and is to be put: the storage must not have it. */
void condition_require_absent(struct namespace *ns, uint32_t slot,
			      enum conflict_outcome outcome);

/* A commit is about to replace the file's version; it has left the sums. */
void condition_before_commit(struct namespace *ns, uint32_t slot,
			     const struct commit_record *r);

/* The condition that a rename of `slot` over `old`, which may be 0, calls for.
 */
void condition_of_rename(const struct namespace *ns,
			 const struct rename_record *r, uint32_t slot,
			 uint32_t old, struct new_condition *out);
/* The same for a primary that is moved to the name of `heir` (links.h). */
void condition_of_heir(const struct namespace *ns, uint32_t heir,
		       struct new_condition *out);
/* Replaces the file's conditions, after the rename has made its steps.  `made`
 * is the number of the last step before those. */
void condition_after_rename(struct namespace *ns, uint32_t slot,
			    const struct new_condition *c, uint64_t made);

/*
 * The primary has taken the name of `heir`, whose put is under way and may have
 * landed.  The step that brings the primary there must tell that object from
 * another writer's, which its length does not do.  If it is a put, it gets the
 * tag of the heir's.  If it is a move, the primary adopts the heir's put, whose
 * end settles the condition of the move.
 */
void condition_adopt_put(struct namespace *ns, uint32_t primary, uint32_t heir);
/* Whether this is the end of an adopted put.  The caller then ends the step. */
bool condition_end_adopted(struct namespace *ns, uint32_t slot,
			   const struct step *s,
			   const struct persist_op_end *end);

/* The newest step moves the bytes of the file's last commit to its name, in
 * place of a put: it gets the condition.  The file has left the sums. */
void condition_bind_move(struct namespace *ns, uint32_t slot);

/*
 * A file may be removed or renamed while the put of its exclusive create is
 * under way.  That put stays conditional, and the delete that follows it is
 * cancelled unless the put has landed: it would delete another writer's file.
 */

/* The put of the file that requires an absent name, if it is under way. */
struct step *condition_exclusive_put(const struct namespace *ns, uint32_t slot);
/* The newest step deletes what `put` puts.  `put` may be NULL. */
void condition_leave_name(struct namespace *ns, struct step *put);
/* Whether this is the end of such a put, and has cancelled its delete. */
bool condition_end_cleanup(struct namespace *ns, const struct step *s,
			   const struct persist_op_end *end);

/* A put has claimed the file. */
void condition_claimed(struct namespace *ns, uint32_t slot, uint64_t step);
/* A step of the file has ended without a conflict. */
void condition_step_ended(struct namespace *ns, uint32_t slot,
			  const struct step *s,
			  const struct persist_op_end *end);
/* A step of a file that is gone has ended.  A file that has replaced it under a
 * condition learns what it will find in the storage. */
void condition_replaced_step_ended(struct namespace *ns, const struct step *s,
				   const struct persist_op_end *end);
/* A step has given the stored bytes `version` in place of `was`.  If either is
 * empty, the version that they have now is unknown. */
void condition_follow(struct namespace *ns, uint32_t slot, schema_bytes was,
		      schema_bytes version);

/* conflicts.c */

/* The log, a step with its nodes, and the other writer's entry. */
#define CONFLICT_ROOM (UINT64_C(1) << 20)

/* Applies an end with PERSIST_OP_CONFLICT.  The step goes on if its condition
 * was dropped meanwhile, or if it is a move that now leads to the conflict
 * name. */
void conflict_resolve(struct namespace *ns, struct step *s,
		      const struct persist_op_end *end);
/* The move `s` has not found the upload of the file's spill.  The writer gets
 * an error, and all names of the file are learned from the storage again. */
void conflict_lose_spill(struct namespace *ns, const struct step *s,
			 uint32_t slot);
/* What the log of conflicts takes of the arena. */
size_t conflicts_size(const struct namespace *ns);
