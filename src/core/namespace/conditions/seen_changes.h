/*
 * Keeps the expectations of seen.h up to date while files change and persist
 * operations end.  Private to core/namespace.  Nothing here has an effect
 * before FORMAT_0_10, or on directories.
 */

#pragma once

#include "core/namespace/conditions/seen.h"
#include "core/namespace/persist/written.h"

/* ---- seen.c ---- */

/* Returns the version that the storage is known to have for the file.  It
 * points into `buf` or the arena. */
schema_bytes seen_stored_version(const struct namespace *ns, uint32_t slot,
				 char buf[VERSION_MAX]);

/* Called for a new file or link.  `unchecked`: the storage was unreachable. */
void seen_created(struct namespace *ns, uint32_t slot, bool unchecked);
/* Links the file to the expectation of its name, as before a commit replaces
 * its version. */
void seen_attach(struct namespace *ns, uint32_t slot);
/* Called when a file loses its name, other than by a rename. */
void seen_forget(struct namespace *ns, uint64_t ino);
/* Called when two names of one file swap their states in the storage. */
void seen_swap(struct namespace *ns, uint32_t a, uint32_t b);

/* A rename in progress. */
struct seen_rename {
	uint32_t source, target; /* the expectations of the two names, or 0 */
	uint64_t made;           /* the last operation before the rename's */
};

/* Called before `slot` replaces `old`, which may be 0.  `blind`: it may replace
 * whatever the storage has. */
struct seen_rename seen_rename_begin(struct namespace *ns, uint32_t slot,
				     uint32_t old, bool blind);
/* Called when it has its new name, before its operations are created. */
void seen_rename_arrive(struct namespace *ns, uint32_t slot,
			struct seen_rename *r);
/* Like seen_rename_arrive(), for a first step to a temporary name.  Returns
 * that step, and leaves the second in `r`. */
struct seen_rename seen_rename_via(struct namespace *ns, uint32_t slot,
				   struct seen_rename *r);
/* Called after the operations are created. */
void seen_rename_end(struct namespace *ns, uint32_t slot,
		     const struct seen_rename *r);

/* Called for a new operation that changes the storage at the entry's name. */
void seen_op_created(struct namespace *ns, uint32_t slot,
		     const struct persist_op *s);
/* Called when a put or move has been redirected to `path`, which is unique to
 * it. */
void seen_op_redirected(struct namespace *ns, const struct persist_op *s,
			schema_bytes path);
/* Called when a delete is undone for the move of its directory, which is then
 * its `heir`.  A new file at the object's new path is to replace the object. */
void seen_delete_undone(struct namespace *ns, const struct persist_op *s);
/* Called when the operation stops being pending, with or without an effect. */
void seen_op_release(struct namespace *ns, const struct persist_op *s);

int seen_apply(struct namespace *ns, const struct seen_record *r);

/* ---- seen_ends.c ---- */

/* Called with the result of an operation, before it is released. */
void seen_op_ended(struct namespace *ns, const struct persist_op *s,
		   const struct persist_op_end *end);

/* A directory's move has turned the version `was` of the file at the relative
 * path `below` into `version`. */
struct copied_file {
	const struct persist_op *move;
	schema_bytes below, was, version;
};

/* `follower` is the next operation on the copy, or 0. */
void seen_moved(struct namespace *ns, const struct copied_file *file,
		uint64_t follower);

/* ---- seen_conflicts.c ---- */

enum seen_verdict {
	SEEN_NOT_IMPLIED, /* The operation has an explicit condition, or none.
			   */
	SEEN_RESOLVED,    /* It has ended, or is to be tried again. */
	SEEN_ABANDON,     /* The caller must end it as abandoned. */
};

/* Applies an end with PERSIST_OP_CONFLICT.  May free `s`. */
enum seen_verdict seen_resolve(struct namespace *ns, struct persist_op *s,
			       const struct persist_op_end *end);

/* ---- seen_table.c ---- */

/* Returns the arena bytes of all expectations. */
size_t seen_size(const struct namespace *ns);
