/* Adding and removing children: indexes and counts stay right. */

#include "core/namespace/changes/access_bound.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/tree/departed.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/uncompared.h"

bool tree_is_mount_point(const struct namespace *ns, uint32_t slot)
{
	const uint32_t ref = attrs_of(ns, inode_at(ns, slot))->mount;
	const struct mount *m;

	if (!ref)
		return false;
	m = at_ref(ns, ref);
	return m->root == slot;
}

bool tree_leads_to_mount(const struct namespace *ns, uint32_t slot)
{
	return is_dir(ns, slot) && (tree_is_mount_point(ns, slot) ||
				    dir_of(ns, slot)->mounts_below);
}

uint32_t tree_child(const struct namespace *ns, uint32_t dir, const void *name,
		    size_t len)
{
	struct index_place p;

	if (!index_seek(ns, dir_of(ns, dir), name, len, &p))
		return 0;
	return index_at(ns, &p);
}

void tree_link(struct namespace *ns, uint32_t slot)
{
	struct dir *d = dir_of(ns, inode_at(ns, slot)->parent);
	const schema_bytes name = inode_name(ns, slot);
	struct index_place p;
	bool known = index_seek(ns, d, name.ptr, name.len, &p);
	const uint32_t former =
		uncompared_child(ns, inode_at(ns, slot)->parent, name);

	assert(!known);
	/* Older formats end the permissions of an earlier file here, although
	 * its object may remain (changes/file_access.h). */
	if (former && own_of(ns, former) && ns->image->version < FORMAT_0_10)
		uncompared_drop(ns, former);
	index_insert(ns, d, &p, slot);
	d->n_children++;
	if (own_of(ns, slot))
		sums_add(ns, slot);
	link_mark_above(ns, slot);
	note_new_name(ns, inode_at(ns, slot)->parent);
}

void tree_unlink(struct namespace *ns, uint32_t slot)
{
	struct dir *d = dir_of(ns, inode_at(ns, slot)->parent);
	const schema_bytes name = inode_name(ns, slot);
	struct index_place p;
	bool known = index_seek(ns, d, name.ptr, name.len, &p);

	assert(known);
	note_gone(ns, slot);
	if (own_of(ns, slot))
		sums_subtract(ns, slot);
	index_remove(ns, d, &p);
	d->n_children--;
	if ((d->flags & DIR_SWEEPING) && inode_seen(ns, slot) == d->sweep)
		d->n_seen--;
}

uint32_t tree_add(struct namespace *ns, uint32_t dir, schema_bytes name,
		  const struct content *c)
{
	const uint32_t slot = inode_new(ns, dir, name, c);

	tree_link(ns, slot);
	return slot;
}

void tree_move(struct namespace *ns, uint32_t slot, uint32_t dir,
	       schema_bytes name)
{
	assert(!tree_leads_to_mount(ns, slot));
	if (inode_at(ns, slot)->parent != dir)
		departed_note_move(ns, slot);
	if (is_dir(ns, slot))
		bound_close(ns, slot, bound_in_force(ns, slot));
	refusals_unshadow(ns, slot);
	rename_log_add(ns, slot, dir);
	tree_unlink(ns, slot);
	inode_rename(ns, slot, dir, name);
	tree_link(ns, slot);
	file_access_arrived(ns, slot);
}

uint32_t tree_succeed(struct namespace *ns, uint32_t slot)
{
	tree_unlink(ns, slot);
	slot = inode_succeed(ns, slot);
	tree_link(ns, slot);
	return slot;
}

void tree_drop_rival(struct namespace *ns, struct dir *d)
{
	if (!d->rival)
		return;
	arena_free(&ns->arena, d->rival, rival_size(at_ref(ns, d->rival)));
	d->rival = 0;
}

/* Removes an inode with nothing below it. */
static void remove_leaf(struct namespace *ns, uint32_t slot)
{
	refusals_unshadow(ns, slot);
	departed_note_removal(ns, slot);
	tree_unlink(ns, slot);
	inode_free(ns, slot);
}

/* The child behind the place of `after`'s name (0: the first), 0 at the end. */
static uint32_t child_after(const struct namespace *ns, uint32_t dir,
			    uint32_t after, struct index_place *p)
{
	schema_bytes name = { "", 0 };

	if (after)
		name = inode_name(ns, after);
	if (index_seek(ns, dir_of(ns, dir), name.ptr, name.len, p) && after)
		index_step(p);
	return index_at(ns, p);
}

/*
 * A walk in depth first, without recursion: `dir` is where we are.  A directory
 * below which there is no mount goes as a whole: children are taken off the end
 * of its index, which asks for no names (a removed inode keeps its own only for
 * a while).  In another one, `after` is the child that was dealt with last,
 * gone or not.  The order in which inodes are freed decides which ids are given
 * next: it is that of release 0.1.0, whose journals are still read.
 */
static void clear(struct namespace *ns, uint32_t top)
{
	uint32_t dir = top, after = 0, slot;
	struct index_place p;
	bool whole;

	for (;;) {
		whole = !dir_of(ns, dir)->mounts_below;
		if (whole && ns->image->sliced) {
			sums_clear(ns, dir);
			cut_off(ns, dir_of(ns, dir));
		}
		slot = whole ? index_pop(ns, dir_of(ns, dir))
			     : child_after(ns, dir, after, &p);
		if (slot && is_dir(ns, slot) &&
		    !tree_is_mount_point(ns, slot)) {
			dir = slot;
			after = 0;
			continue;
		}
		if (!slot) {
			if (whole)
				dir_of(ns, dir)->n_seen = 0;
			if (dir == top)
				return;
			slot = dir;
			dir = inode_at(ns, dir)->parent;
			whole = !dir_of(ns, dir)->mounts_below;
		}
		if (whole)
			inode_free(ns, slot);
		else if (!tree_leads_to_mount(ns, slot))
			remove_leaf(ns, slot);
		after = slot;
	}
}

void tree_clear(struct namespace *ns, uint32_t dir)
{
	dir = links_split(ns, dir);
	if (dir_of(ns, dir)->n_children)
		note_subtree(ns, dir);
	clear(ns, dir);
	if (ns->image->sliced)
		reclaim(ns, RECLAIM_AT_ONCE);
}

uint32_t tree_remove(struct namespace *ns, uint32_t slot)
{
	if (is_dir(ns, slot))
		tree_clear(ns, slot);
	else
		slot = links_split(ns, slot);
	if (!tree_leads_to_mount(ns, slot))
		remove_leaf(ns, slot);
	return slot;
}

/* Whether there may be something below it that is not kept. */
static bool has_to_prune(const struct namespace *ns, uint32_t slot)
{
	return is_dir(ns, slot) && !own_has(ns, slot, OWN_NOT_STORED);
}

/* The same walk as clear(), into the directories below which something is kept.
 */
void tree_prune(struct namespace *ns, uint32_t top)
{
	uint32_t dir = top, after = 0, slot;
	struct index_place p;

	if (!sums_of(ns, top).kept) {
		tree_remove(ns, top);
		return;
	}
	while (has_to_prune(ns, dir)) {
		slot = child_after(ns, dir, after, &p);
		if (!slot && dir == top)
			return;
		after = slot ? slot : dir;
		if (!slot) {
			dir = inode_at(ns, dir)->parent;
		} else if (tree_is_mount_point(ns, slot)) {
			continue;
		} else if (!sums_of(ns, slot).kept) {
			after = tree_remove(ns, slot);
		} else if (has_to_prune(ns, slot)) {
			dir = slot;
			after = 0;
		}
	}
}
