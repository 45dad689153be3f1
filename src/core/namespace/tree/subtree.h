/*
 * An iterator over all known entries below an inode, in no particular order.
 *
 * The walk can continue after the namespace has changed.  Entries that are
 * added or removed meanwhile may or may not be visited.  An entry that is
 * renamed within the subtree is visited at least once.
 */
#pragma once

#include "base/path.h"
#include "core/entry_set.h"
#include "core/namespace/tree/rename_log.h"

struct subtree_stack {
	uint64_t *at;
	size_t n, capacity;
};

struct subtree {
	uint64_t root;
	bool begun;                /* the root has been visited */
	struct subtree_stack dirs; /* still to be entered */
	uint64_t dir;              /* the current directory, or 0 */
	uint64_t after; /* its last child; 0: continue after `name` */
	char name[PATH_NAME_MAX];
	size_t name_len;

	struct rename_cursor cursor;
	struct entry_set met;
	struct subtree_stack renamed; /* perhaps to a place behind the walk */
};

/* `s` must be zeroed, or left over from an earlier walk. */
void subtree_start(struct subtree *s, uint64_t root);
/* Gets the next entry, starting with the root.  Returns false at the end. */
bool subtree_next(struct subtree *s, const struct namespace *ns,
		  struct inode_view *out);
/* Skips the contents of the directory that was just returned. */
void subtree_skip(struct subtree *s);
/* Frees the iterator.  The walk need not be finished. */
void subtree_end(struct subtree *s);

/* Walks several subtrees, one after another.  All zeros is empty. */
struct subtree_queue {
	struct subtree walk;
	uint64_t root; /* of the current walk, or 0 */
	uint64_t *roots;
	size_t n_roots, capacity;
};

void subtree_queue_add(struct subtree_queue *q, uint64_t root);
/* Gets the next entry.  Returns false when all subtrees have been walked. */
bool subtree_queue_next(struct subtree_queue *q, const struct namespace *ns,
			struct inode_view *out);
bool subtree_queue_is_empty(const struct subtree_queue *q);
/* Frees the memory, and leaves an empty queue. */
void subtree_queue_clear(struct subtree_queue *q);
