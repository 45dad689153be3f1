/*
 * The tree that stores path policies.  This module manages its nodes, and
 * rules.c interprets their values.
 *
 * There is a node for each path that has a policy, and for each of its
 * ancestors.  Nodes are in a hash table keyed by parent and name.
 */

#pragma once

#include "core/namespace/tree/tree.h"

static inline struct rule *rule_at(const struct namespace *ns, uint32_t ref)
{
	return at_ref(ns, ref);
}

static inline struct rule_table *rule_table(const struct namespace *ns)
{
	return at_ref(ns, ns->image->rules);
}

/* The maximum depth of a policy.  Deeper inodes are left out of a rule_chain.
 */
#define RULE_DEPTH 2048 /* components of a path of 4,096 bytes */

/* The chain of inodes from the root down to one inode. */
struct rule_chain {
	unsigned depth;
	uint32_t slot[RULE_DEPTH]; /* a ring, filled deepest first */
};

void rule_chain_of(const struct namespace *ns, uint32_t slot,
		   struct rule_chain *w);
/* Returns the i-th inode below the root, or 0 past the end. */
uint32_t rule_chain_at(const struct rule_chain *w, unsigned i);

/* Returns the child of `up` with this name, or 0. */
uint32_t rule_below(const struct namespace *ns, uint32_t up, schema_bytes name);
/* Returns the node for an inode's path, or 0. */
uint32_t rule_of(const struct namespace *ns, uint32_t slot);
/* The same, but creates missing nodes. */
uint32_t rule_make(struct namespace *ns, uint32_t slot);
/* Returns the node of a path or, with *exact false, of its nearest ancestor
 * that has one.  Returns 0 if there are no policies. */
uint32_t rule_find(const struct namespace *ns, const schema_bytes *path,
		   bool *exact);
/* Writes a node's path.  Returns false if it does not fit. */
bool rule_path(const struct namespace *ns, uint32_t ref, char *path,
	       size_t size);
/* Returns the node after `ref` in a walk of the subtree `top`; 0 at the end. */
uint32_t rule_next(const struct namespace *ns, uint32_t ref, uint32_t top);

/* Moves a node and its subtree below `up`, under a new name. */
void rule_move(struct namespace *ns, uint32_t ref, uint32_t up,
	       schema_bytes name);
/* Frees a node and then its ancestors, while they have no policy or
 * children. */
void rule_prune(struct namespace *ns, uint32_t ref);
/* Frees a node and its subtree, and prunes its ancestors. */
void rule_free_all(struct namespace *ns, uint32_t top);
