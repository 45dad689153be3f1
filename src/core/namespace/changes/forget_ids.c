/* Decides which entries can be forgotten, and applies the `forget_ids` record
 * (forget_ids.h). */

#include "core/namespace/changes/forget_ids.h"

#include <errno.h>

#include "core/namespace/arena/arena_pool.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/known_dirs.h"
#include "core/namespace/tree/uncompared.h"

struct namespace_memory namespace_memory(const struct namespace *ns)
{
	return (struct namespace_memory){ .live = arena_live(&ns->arena),
					  .image = arena_length(&ns->arena),
					  .most = ns->room };
}

static bool dir_can_relist(const struct namespace *ns, uint32_t dir)
{
	const uint32_t not_as_stored = OWN_NOT_STORED | OWN_NEW |
				       OWN_JOURNAL_ONLY | OWN_ASSUMED |
				       OWN_MERGED;
	struct persist_ops_above ops;

	if (!is_dir(ns, dir) || !mount_of(ns, dir) ||
	    own_has(ns, dir, not_as_stored))
		return false;
	ops = persist_ops_above_dir(ns, dir);
	return !ops.node && !ops.covered && !ops.move_in;
}

static bool dir_has_entries(const struct namespace *ns, uint32_t dir)
{
	return dir_of(ns, dir)->n_children || uncompared_count(ns, dir);
}

/* Any change through acached gives an entry a struct own. */
static bool entry_can_forget(const struct namespace *ns, uint32_t slot)
{
	if (own_of(ns, slot) || !mount_of(ns, slot) ||
	    tree_leads_to_mount(ns, slot))
		return false;
	return !is_dir(ns, slot) || !dir_has_entries(ns, slot);
}

bool namespace_can_relist(const struct namespace *ns, uint64_t dir)
{
	uint32_t slot;

	return !inode_lookup(ns, dir, &slot) && dir_can_relist(ns, slot);
}

bool namespace_can_forget(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	return !inode_lookup(ns, id, &slot) && entry_can_forget(ns, slot);
}

uint32_t namespace_count_children(const struct namespace *ns, uint64_t dir)
{
	uint32_t slot;

	return !inode_lookup(ns, dir, &slot) && is_dir(ns, slot)
		       ? dir_of(ns, slot)->n_children
		       : 0;
}

bool namespace_is_uncompared(const struct namespace *ns, uint64_t dir,
			     schema_bytes name)
{
	uint32_t slot;

	return !inode_lookup(ns, dir, &slot) && is_dir(ns, slot) &&
	       uncompared_child(ns, slot, name);
}

int namespace_next_uncompared(const struct namespace *ns, uint64_t dir,
			      const void *name, size_t len,
			      struct inode_view *out)
{
	struct index_place p;
	uint32_t slot;

	if (inode_lookup(ns, dir, &slot) || !is_dir(ns, slot) ||
	    !uncompared_count(ns, slot))
		return -ENOENT;
	if (index_seek(ns, uncompared_of(dir_of(ns, slot)), name, len, &p))
		index_step(&p);
	slot = index_at(ns, &p);
	return slot ? namespace_get_slot(ns, slot, out) : -ENOENT;
}

uint64_t namespace_scan_directories(const struct namespace *ns, uint32_t *place,
				    uint32_t *budget)
{
	while (*budget) {
		const uint32_t slot =
			*place ? slot_after(ns, *place) : ROOT_SLOT;

		--*budget;
		*place = slot;
		if (!slot)
			break;
		if (is_dir(ns, slot) && dir_has_entries(ns, slot) &&
		    mount_of(ns, slot))
			return inode_id(ns, slot);
	}
	return 0;
}

/* Also ends a listing that was begun, so that its last record is refused and
 * cannot declare the directory complete. */
static void dir_begin_forgetting(struct namespace *ns, uint32_t dir)
{
	struct dir *d = dir_of(ns, dir);

	/* In a tree of an old release, the time derives from complete_ms. */
	inode_at(ns, dir)->mtime_ns = dir_time(ns, dir);
	d->complete_ms = 0;
	known_dirs_drop(ns, dir);
	d->flags &= (uint8_t)~DIR_SWEEPING;
	note_new_name(ns, dir);
}

/* No client has a lease on the entry.  An invalidation for each would push the
 * changes that do concern clients out of the change log. */
static void entry_forget(struct namespace *ns, uint32_t slot)
{
	const size_t n_changes = ns->n_changes;
	const bool changed_all = ns->changed_all;

	if (!uncompared_drop(ns, slot))
		tree_remove(ns, slot);
	ns->n_changes = n_changes;
	ns->changed_all = changed_all;
}

int forget_ids_apply(struct namespace *ns, const struct forget_ids_record *r,
		     struct namespace_result *res)
{
	uint32_t dir = 0, slot;
	bool can_relist = false;

	if (r->ids.n > FORGET_IDS_MAX)
		return -EINVAL;
	if (tree_has_space(ns, ARENA_POOL_STEP_BYTES, 0))
		arena_pool_step(&ns->arena);
	for (size_t i = 0; i < r->ids.n; i++) {
		if (inode_lookup(ns, r->ids.at[i], &slot) ||
		    !entry_can_forget(ns, slot))
			continue;
		if (inode_at(ns, slot)->parent != dir) {
			dir = inode_at(ns, slot)->parent;
			can_relist = dir_can_relist(ns, dir);
			if (can_relist)
				dir_begin_forgetting(ns, dir);
		}
		if (can_relist) {
			entry_forget(ns, slot);
			res->id++;
		}
	}
	return 0;
}
