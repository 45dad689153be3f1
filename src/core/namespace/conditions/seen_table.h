/*
 * Stores the expectations of seen.h, and the links by which files, operations
 * and paths refer to them.  An expectation is freed with its last link.
 * Private to core/namespace/conditions.
 */

#pragma once

#include "core/namespace/conditions/condition.h"

/* Stored in checkpoints, so its layout must not change. */
struct expectation {
	uint64_t holder;  /* the ino of the file that has the name, or 0 */
	uint64_t path;    /* a hash of the name's path when it was last left */
	uint64_t decided; /* the last operation that has changed the name */
	uint64_t vacated; /* the last move or delete created to free the name */
	/* With `unsure`: the operation that may have given the object an
	 * unknown version, or 0. */
	uint64_t doubted;
	struct fingerprint print; /* of the expected object */
	uint32_t links;
	uint32_t writers; /* pending puts and moves to the name */
	uint32_t version; /* the ref of its bytes */
	uint8_t version_len;
	uint8_t kind; /* REQUIRES_NOTHING: what the name has is not known */
	bool unsure;  /* as in struct persist_op_condition */
	bool is_link; /* With REQUIRES_NOTHING: it has a link version. */
	/* The object's removal was undone, so it moves with its directory. */
	bool has_reappeared;
};

enum seen_key {
	SEEN_FILE,   /* by a file's ino: its name */
	SEEN_TARGET, /* by an operation's number: the name that it changes */
	SEEN_SOURCE, /* by a move's number: the name that it frees */
	/* By a path node: the name that a pending move or delete frees.  There
	 * are several if different directories have had that path. */
	SEEN_VACATED,
	/* By a path node: the latest pending move of a directory from that
	 * path.  It has no expectation. */
	SEEN_MOVED_DIR,
};

/* Returns the ref of a new expectation, which the caller must link. */
uint32_t expectation_new(struct namespace *ns, uint8_t kind);

static inline struct expectation *expectation_at(const struct namespace *ns,
						 uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

schema_bytes expectation_version(const struct namespace *ns,
				 const struct expectation *e);
bool expectation_is(const struct namespace *ns, const struct expectation *e,
		    schema_bytes version);
/* The same, but ignores a ctime, as the check of an implied condition does. */
bool expectation_admits(const struct namespace *ns, const struct expectation *e,
			uint32_t mount, schema_bytes version);
/* Whether the versions of a `file://` mount differ at most in their ctimes. */
bool seen_same_but_ctime(const struct namespace *ns, uint32_t mount,
			 schema_bytes a, schema_bytes b);
/* Returns such a version with a ctime that no file has, or an empty one. */
schema_bytes seen_without_ctime(schema_bytes version, char buf[VERSION_MAX]);
/* Expects this version for certain.  `kind` applies if it is empty. */
void expectation_set(struct namespace *ns, struct expectation *e, uint8_t kind,
		     schema_bytes version);
/* A link that the table does not have, for the duration of one record. */
void expectation_hold(struct namespace *ns, uint32_t ref);
void expectation_release(struct namespace *ns, uint32_t ref);

/* Returns the ref of the latest linked expectation, or 0. */
uint32_t seen_find(const struct namespace *ns, enum seen_key by, uint64_t key);
/* Replaces a link, or removes it if `ref` is 0.  Not for path nodes. */
void seen_link(struct namespace *ns, enum seen_key by, uint64_t key,
	       uint32_t ref);
/* These add and remove the operation's share of the SEEN_VACATED link for its
 * path.  It must still have its other links. */
void seen_vacate(struct namespace *ns, const struct persist_op *s,
		 uint32_t ref);
void seen_unvacate(struct namespace *ns, const struct persist_op *s);
/* These add and remove the SEEN_MOVED_DIR link of a directory's move. */
void seen_add_dir_move(struct namespace *ns, const struct persist_op *s);
void seen_remove_dir_move(struct namespace *ns, const struct persist_op *s);
/* Returns the operation of the node's latest link, or 0. */
uint64_t seen_op_at(const struct namespace *ns, enum seen_key by,
		    uint32_t node);

struct copied_file;

/* Makes each linked expectation of the file's source expect its copy instead.
 * Returns whether there was one. */
bool seen_follow(struct namespace *ns, enum seen_key by, uint64_t key,
		 const struct copied_file *file);
