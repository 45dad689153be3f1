/*
 * A scope is a list of absolute paths: a restricted client may access only
 * those paths and their descendants.
 *
 * These functions compare paths as text, name by name.  They need no namespace,
 * so their results reveal nothing about what exists.  The empty list is the
 * scope that contains everything.
 */
#pragma once

#include "wire/schema.h"

/* Where a path is, relative to a scope. */
enum scope_place {
	SCOPE_OUTSIDE,
	SCOPE_ABOVE, /* an ancestor of one of its paths */
	SCOPE_ROOT,  /* one of its paths, which no other one contains */
	SCOPE_BELOW,
};

/* The `depth` of every path in the empty list's scope. */
#define SCOPE_DEPTH_ANY (SIZE_MAX / 2)

static inline bool scope_is_inside(enum scope_place place)
{
	return place == SCOPE_ROOT || place == SCOPE_BELOW;
}

/* Sets *depth to the number of names by which `path` is below the outermost
 * path of the scope that contains it, or to 0. */
enum scope_place scope_locate(schema_bytes_array scope, schema_bytes path,
			      size_t *depth);

/* If `dir` is an ancestor of `path`, returns the prefix of `path` that is one
 * name longer than `dir`.  Otherwise returns an empty string. */
schema_bytes scope_step(schema_bytes dir, schema_bytes path);

/* What a scope with read-only and writable paths allows at one path. */
struct scope_rights {
	/* How many are writable in a row, of the path and its ancestors.  0 if
	 * the path is read-only. */
	size_t writable_levels;
	bool has_read_only_below;
};

/* Bit i of `writable` stands for scope.at[i].  The most specific path wins. */
struct scope_rights scope_rights_at(schema_bytes_array scope, uint32_t writable,
				    schema_bytes path);

bool scope_equal(schema_bytes_array a, schema_bytes_array b);
