/*
 * Notices that files are opened in the order of their names, for tree_ahead.c.
 * It lists nothing, so it cannot tell whether those files are neighbours.
 *
 * A *streak* is a sequence of opens whose paths ascend.  There is one for each
 * of a file's nearest directories, so that a program may read several trees in
 * step.  Each exists for all readers together, and for each reader and suffix.
 *
 * Pure.  A zeroed struct is ready for use.
 */
#pragma once

#include <stdint.h>

enum { TREE_SCOPES = 3, TREE_STREAKS = 4096 };

/* The end of a file's path: `names[i]` is an entry of `dirs[i]`, and the file's
 * own name comes first. */
struct tree_path {
	uint64_t id;
	uint64_t dirs[TREE_SCOPES];
	char *names[TREE_SCOPES];
	unsigned depth;
};

struct tree_streak {
	uint64_t key;
	uint64_t ids[3]; /* of its last files, the latest first; or 0 */
	unsigned by_bytes, by_number; /* its length in each order */
};

struct tree_order {
	/* Returns NULL for a file that is forgotten. */
	const struct tree_path *(*find)(struct tree_order *o, uint64_t id);
	struct tree_streak streaks[TREE_STREAKS]; /* private; by `key` */
};

/* The streaks that an open has extended, for the nearest directory first. */
struct tree_streaks {
	struct tree_streak *at[2 * TREE_SCOPES];
	unsigned n;
};

/* `kind` stands for the file's suffix. */
struct tree_streaks tree_order_note_open(struct tree_order *o,
					 const struct tree_path *path,
					 uint64_t reader, uint32_t kind);

/* Returns the index of the nearest directory that has both files at the same
 * depth, or TREE_SCOPES. */
unsigned tree_path_scope(const struct tree_path *a, const struct tree_path *b);
