/*
 * Removes large directories a slice at a time.
 *
 * When a directory goes, its index of children is cut off and put on a list,
 * which takes the same time for three files and for a million.  From then on no
 * path leads there, and an id from there is stale: with a list that is not
 * empty, an inode counts only if its directory, and all above, still have it.
 * The inodes are freed from the list: the first with the same command, the rest
 * by records of their own, which the leader writes one after the other.
 *
 * None of this happens before the first such record: a journal that has none
 * was written by a release that freed all at once, and gives the same ids
 * again.
 *
 * The list is a stack.  A directory that comes up has its own index put on top,
 * so the stack is never deeper than the tree was.
 */

#include "core/namespace/index.h"

void cut_off(struct namespace *ns, struct dir *d)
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
	cut->next_cut = ns->image->cut;
	ns->image->cut = ref;
	d->index = 0;
	d->n_children = 0;
}

void reclaim(struct namespace *ns, uint32_t n)
{
	struct image *im = ns->image;
	struct dir *cut;
	uint32_t ref, slot;

	while (im->cut && n) {
		ref = im->cut;
		cut = at_ref(ns, ref);
		slot = index_pop(ns, cut);
		if (!slot) {
			im->cut = cut->next_cut;
			arena_free(&ns->arena, ref, sizeof(*cut));
			continue;
		}
		if (is_dir(ns, slot))
			cut_off(ns, dir_of(ns, slot));
		inode_free(ns, slot);
		n--;
	}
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
		    tree_child(ns, up, name.ptr, name.len) != slot)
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
