/*
 * A walk over all that is known below an inode, in no order that means
 * anything, which may go on after the namespace has changed: what comes or goes
 * meanwhile is found or not, and a directory that loses its place is looked at
 * again.
 */
#pragma once

#include "core/namespace/namespace.h"

struct subtree {
	uint64_t *dirs; /* still to be gone into */
	size_t n_dirs, room;
	uint64_t dir, after; /* where it is; 0: in none, at the beginning */
	uint64_t root;       /* not visited yet; 0: it was */
};

/* `s` is zeroed, or the end of another walk. */
void subtree_start(struct subtree *s, uint64_t root);
/* Whether there was one more, the root being the first. */
bool subtree_next(struct subtree *s, const struct namespace *ns,
		  struct inode_view *out);
/* Does not go into the directory that was the last one found. */
void subtree_skip(struct subtree *s);
/* At any time. */
void subtree_end(struct subtree *s);
