/*
 * The tree of paths with rules, for rules.c: where nodes are, not what they
 * say.
 *
 * A node is there for each path that something is said of, and for those above.
 * It is found by the one above it and its name, in a hash table.
 */

#pragma once

#include "core/namespace/tree.h"

static inline struct rule *rule_at(const struct namespace *ns, uint32_t ref)
{
	return at_ref(ns, ref);
}

static inline struct rule_table *rule_table(const struct namespace *ns)
{
	return at_ref(ns, ns->image->rules);
}

/* The inodes on the way from the top to one; of a very deep one the last ones
 * are left out, where no rule can be. */
#define RULE_DEPTH 2048 /* names of a path of 4,096 bytes */

struct rule_way {
	unsigned depth;
	uint32_t slot[RULE_DEPTH]; /* the deepest first, over and over */
};

void rule_find_way(const struct namespace *ns, uint32_t slot,
		   struct rule_way *w);
/* The i-th inode below the top; 0: there is none. */
uint32_t rule_way_at(const struct rule_way *w, unsigned i);

/* The node of that name right below another; 0: there is none. */
uint32_t rule_below(const struct namespace *ns, uint32_t up, schema_bytes name);
/* The node of an inode's path; 0: it has none. */
uint32_t rule_of(const struct namespace *ns, uint32_t slot);
/* The same; nodes that lack are made. */
uint32_t rule_make(struct namespace *ns, uint32_t slot);
/* The node of a path, or, if it has none (*exact is false), the nearest above
 * it; 0: there is none at all. */
uint32_t rule_find(const struct namespace *ns, const schema_bytes *path,
		   bool *exact);
/* Writes the path of a node; false: it is longer than that. */
bool rule_path(const struct namespace *ns, uint32_t ref, char *path,
	       size_t size);
/* The node after `ref` in the tree below `top`; 0: that was all. */
uint32_t rule_next(const struct namespace *ns, uint32_t ref, uint32_t top);

/* Puts a node, with all below it, below another one by that name. */
void rule_move(struct namespace *ns, uint32_t ref, uint32_t up,
	       schema_bytes name);
/* Frees a node, and those above it, as far as they say nothing and lead
 * nowhere. */
void rule_tidy(struct namespace *ns, uint32_t ref);
/* Frees a node and all below it, and tidies up. */
void rule_free_all(struct namespace *ns, uint32_t top);
