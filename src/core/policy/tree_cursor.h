/*
 * A position in a tree of files, for tree_ahead.c.  It moves forward, depth
 * first, and keeps one page of names for each directory on its path.
 *
 * Listings are in the order of strcmp().  A directory that is read by number is
 * searched for one computed name after the other.
 *
 * Pure.  A zeroed struct is a cursor at its end.
 */
#pragma once

#include "core/policy/tree_ahead.h"

enum { TREE_CURSOR_DEPTH = 8, TREE_CURSOR_PAGE = 256 };

/* Names that differ in one number.  A `step` of 0 means that they do not. */
struct numbering {
	size_t at; /* where the number begins */
	uint64_t step;
	bool is_padded; /* with zeros, so the order of bytes is the same */
};

/* Returns how `b` follows `a`. */
struct numbering numbering_between(const char *a, const char *b);

/* The fields are private. */
struct tree_cursor {
	struct tree_level {
		uint64_t dir;
		char *name; /* of the last entry that was passed */
		struct numbering numbering;
		unsigned gaps; /* missing numbers in a row */

		char *after; /* where the page begins; NULL without one */
		struct tree_entry *page;
		size_t n, next, used;
		bool more;
	} levels[TREE_CURSOR_DEPTH];
	unsigned depth;
};

/* Extends the path: the cursor is at or below the entry `name` of `dir`. */
void tree_cursor_push(struct tree_cursor *c, uint64_t dir, const char *name,
		      struct numbering numbering);
/* Moves the cursor to its end, which frees its memory. */
void tree_cursor_close(struct tree_cursor *c);

static inline bool tree_cursor_has_ended(const struct tree_cursor *c)
{
	return !c->depth;
}

/* Returns the next file or directory, which is valid until the cursor changes.
 * Returns NULL at the end, or if it needs a page. */
const struct tree_entry *tree_cursor_peek(struct tree_cursor *c);
/* These pass that entry.  The second goes on inside it, if it is not too deep.
 */
void tree_cursor_skip(struct tree_cursor *c);
void tree_cursor_enter(struct tree_cursor *c);

/* Describes the page that the cursor needs, with at most `limit` entries. */
struct tree_listing tree_cursor_request(struct tree_cursor *c, unsigned limit);
/* Copies the answer. */
void tree_cursor_add_page(struct tree_cursor *c,
			  const struct tree_entry *entries, size_t n,
			  bool more);
