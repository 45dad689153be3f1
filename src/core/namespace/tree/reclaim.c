/*
 * Frees large removed directory trees incrementally, so that no single command
 * blocks the master for long.
 *
 * Removing a directory detaches ("cuts off") its index of children and pushes
 * it on a list, in constant time.  The children are then unreachable by path,
 * and their ids are stale: while the list is not empty, an inode is valid only
 * if it is still linked all the way up to the root.  The removing command frees
 * the first batch of inodes.  The leader writes `reclaim` records, one at a
 * time, to free the rest.
 *
 * Incremental freeing is enabled by the first `reclaim` record, which the
 * leader writes even if there is nothing to free.  Before that record, a
 * removal frees everything at once.  Older releases did so, and replaying their
 * journals must assign the same ids.
 *
 * The list is a stack.  When a subdirectory is reached, its index is pushed on
 * top, so the stack is never deeper than the removed tree.
 *
 * An item of the list is a struct dir, whose unused fields hold its struct
 * inventory_dir (conditions/seen_trees.h).
 */

#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/uncompared.h"

static struct inventory_dir cut_inventory(const struct dir *cut)
{
	return (struct inventory_dir){
		.op = (uint64_t)cut->mounts_below << 32 | cut->n_seen,
		.hash = cut->complete_ms,
	};
}

static void cut_off_index(struct namespace *ns, struct dir *d,
			  struct inventory_dir inventory)
{
	struct dir *cut;
	uint32_t ref;

	d->n_seen = 0;
	if (!d->index)
		return;
	ref = arena_alloc(&ns->arena, sizeof(*cut));
	cut = at_ref(ns, ref);
	cut->index = d->index;
	cut->n_children = d->n_children;
	cut->complete_ms = inventory.hash;
	cut->mounts_below = (uint32_t)(inventory.op >> 32);
	cut->n_seen = (uint32_t)inventory.op;
	cut->next_cut = ns->image->cut;
	ns->image->cut = ref;
	d->index = 0;
	d->n_children = 0;
}

void cut_off_for(struct namespace *ns, struct dir *d,
		 struct inventory_dir inventory)
{
	cut_off_index(ns, d, inventory);
	if (d->has_uncompared)
		cut_off_index(ns, uncompared_of(d),
			      (struct inventory_dir){ 0 });
}

void cut_off(struct namespace *ns, struct dir *d)
{
	cut_off_for(ns, d, (struct inventory_dir){ 0 });
}

void reclaim(struct namespace *ns, uint32_t n)
{
	struct image *im = ns->image;
	struct inventory_dir inventory;
	struct dir *cut;
	uint32_t ref, slot;

	while (im->cut && n) {
		ref = im->cut;
		cut = at_ref(ns, ref);
		slot = index_pop(ns, cut);
		if (!slot) {
			seen_tree_reclaimed(ns, cut_inventory(cut));
			im->cut = cut->next_cut;
			arena_free(&ns->arena, ref, sizeof(*cut));
			continue;
		}
		inventory = seen_tree_add(ns, cut_inventory(cut), slot);
		if (is_dir(ns, slot))
			cut_off_for(ns, dir_of(ns, slot), inventory);
		inode_free(ns, slot);
		n--;
	}
	seen_trees_collect(ns, n);
}

bool is_cut_off(const struct namespace *ns, uint32_t slot)
{
	schema_bytes name;
	uint32_t up;

	if (!ns->image->cut)
		return false;
	for (; slot != ROOT_SLOT; slot = up) {
		up = inode_at(ns, slot)->parent;
		name = inode_name(ns, slot);
		if (!is_dir(ns, up) ||
		    (tree_child(ns, up, name.ptr, name.len) != slot &&
		     uncompared_child(ns, up, name) != slot))
			return true;
	}
	return false;
}

int reclaim_apply(struct namespace *ns, const struct reclaim_record *r)
{
	ns->image->sliced = 1;
	reclaim(ns, r->inodes);
	return 0;
}
