/*
 * Handles names that are created while the storage is unreachable, and so
 * cannot be checked for an existing object.
 *
 * Such an object must be neither overwritten nor hidden:
 * - A new directory is marked as incomplete, so it is listed once the storage
 *   is back.
 * - A renamed directory is merged with the one in the storage, and is listed
 *   again too.
 * - A file in the storage that acached has never seen may be in the way of a
 *   new link, a new directory, or a file inside a renamed directory.  A persist
 *   operation then first renames the unseen file.
 *
 * Creating or renaming a regular file directly needs none of this.  A create
 * without O_TRUNC is conditional, and any other create or rename of a file is
 * meant to replace what exists.
 */

#include <errno.h>

#include "core/namespace/persist/written.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/known_dirs.h"

enum {
	/* The most entries of a renamed directory that one command visits. */
	MERGED_MAX = 1 << 18,
	/* Upper bound for an operation without its path, or a struct
	 * own_dir. */
	ENTRY_SPACE = 1024,
};

static const schema_bytes no_path = { "", 0 };

/* Marks a directory as complete only if the storage has none of that name. */
static void assume_dir(struct namespace *ns, uint32_t slot)
{
	struct own *o = inode_own(ns, slot);

	o->flags &= ~(uint32_t)(OWN_NEW | OWN_NOT_STORED);
	o->flags |= OWN_ASSUMED | OWN_LISTING_STALE;
	dir_of(ns, slot)->complete_ms = 0;
}

/* Call before the directory becomes incomplete.  `was_free`: the name that has
 * changed was known to be absent from the storage. */
static void assume_names(struct namespace *ns, uint32_t slot, bool was_free)
{
	if (was_free)
		known_dirs_keep(ns, slot);
	else
		known_dirs_drop(ns, slot);
}

/* The object's new name shows up only in a listing after the operation. */
static void set_aside(struct namespace *ns, uint32_t slot, schema_bytes source)
{
	persist_op_set_aside(ns, slot, source);
	known_dirs_keep(ns, inode_at(ns, slot)->parent);
	dir_invalidate_on_settle(ns, inode_at(ns, slot)->parent,
				 inode_name(ns, slot));
}

void unchecked_created(struct namespace *ns, uint32_t slot)
{
	const uint32_t parent = inode_at(ns, slot)->parent;

	if (!may_be_stored(ns, parent) || is_scratch(ns, slot))
		return;
	if (is_dir(ns, slot)) {
		assume_names(ns, slot, known_dirs_has_slot(ns, parent));
		assume_dir(ns, slot);
	}
	if (is_dir(ns, slot) || mode_is_link(mode_of(ns, slot)))
		set_aside(ns, slot, no_path);
}

/* The directory stays in the storage if it has unseen entries there. */
void unchecked_removed(struct namespace *ns, uint32_t slot)
{
	const uint32_t parent = inode_at(ns, slot)->parent;

	assume_names(ns, parent, known_dirs_has_slot(ns, slot));
	dir_invalidate_on_settle(ns, parent, inode_name(ns, slot));
}

/* Returns the child of `dir` after `after` (0 for the first); 0 at the end. */
static uint32_t next_child(const struct namespace *ns, uint32_t dir,
			   uint32_t after)
{
	const schema_bytes name = after ? inode_name(ns, after) : no_path;
	struct index_place p;

	if (index_seek(ns, dir_of(ns, dir), name.ptr, name.len, &p) && after)
		index_step(&p);
	return index_at(ns, &p);
}

/* Returns the entry after `slot` in a pre-order walk of `top`; 0 at the end. */
static uint32_t next_below(const struct namespace *ns, uint32_t top,
			   uint32_t slot)
{
	uint32_t next = is_dir(ns, slot) ? next_child(ns, slot, 0) : 0;

	for (; !next && slot != top; slot = inode_at(ns, slot)->parent)
		next = next_child(ns, inode_at(ns, slot)->parent, slot);
	return next;
}

int unchecked_may_merge(const struct namespace *ns, uint32_t top)
{
	uint64_t space = CHANGE_SPACE, n = 0;

	for (uint32_t slot = top; slot; slot = next_below(ns, top, slot)) {
		if (++n > MERGED_MAX)
			return -EIO;
		if (is_dir(ns, slot))
			space += ENTRY_SPACE;
		else if (is_unpersisted(ns, slot))
			space += ENTRY_SPACE + 2 * PATH_BYTES_MAX;
	}
	return tree_has_space(ns, space, 0) ? 0 : -ENOSPC;
}

/* A file with a pending put gets its own operation, because it may not be at
 * `source` when the directory's operation compares the two directories. */
void unchecked_merge(struct namespace *ns, uint32_t top, schema_bytes source,
		     bool was_free)
{
	inode_own(ns, top)->flags |= OWN_MERGED;
	for (uint32_t slot = top; slot; slot = next_below(ns, top, slot)) {
		if (is_dir(ns, slot))
			assume_names(ns, slot, was_free);
		if (!is_dir(ns, slot) && is_unpersisted(ns, slot)) {
			set_aside(ns, slot, no_path);
		} else if (is_dir(ns, slot) && dir_of(ns, slot)->complete_ms) {
			assume_dir(ns, slot);
			note_new_name(ns, slot);
		}
	}
	set_aside(ns, top, source);
}
