/*
 * Changes that were made while the storage could not be asked for the new name.
 *
 * The storage may have something there that nobody has seen.  It must be
 * neither overwritten nor hidden:
 *
 * A new directory does not count as known in full, so it is listed when the
 * storage is back.  A renamed directory is merged with the one in the storage
 * and listed again too.  Before one of its files, a new link or a new directory
 * takes the place of an unseen file, a step moves that file to another name.
 *
 * A regular file needs nothing here.  A create without O_TRUNC is conditional,
 * and any other create or rename of a file is meant to replace what is there.
 */

#include <errno.h>

#include "core/namespace/index.h"
#include "core/namespace/written.h"

enum {
	/* Entries of a renamed directory that one command looks at. */
	MERGED_MAX = 1 << 18,
	/* More than a step takes beside its path, or a struct own_dir. */
	ENTRY_ROOM = 1024,
};

static const schema_bytes no_path = { "", 0 };

/* The directory had every entry, unless the storage has one of its name. */
static void assume_dir(struct namespace *ns, uint32_t slot)
{
	struct own *o = inode_own(ns, slot);

	o->flags &= ~(uint32_t)(OWN_NEW | OWN_UNPLACED);
	o->flags |= OWN_ASSUMED | OWN_DOUBTED;
	dir_of(ns, slot)->complete_ms = 0;
}

/* A listing shows the new name of an object only after the step. */
static void set_aside(struct namespace *ns, uint32_t slot, schema_bytes source)
{
	step_set_aside(ns, slot, source);
	dir_doubt_later(ns, inode_at(ns, slot)->parent, inode_name(ns, slot));
}

void unchecked_created(struct namespace *ns, uint32_t slot)
{
	if (!is_placed(ns, inode_at(ns, slot)->parent))
		return;
	if (is_dir(ns, slot))
		assume_dir(ns, slot);
	if (is_dir(ns, slot) || mode_is_link(mode_of(ns, slot)))
		set_aside(ns, slot, no_path);
}

/* The first child of `dir` behind `after`, which may be 0; 0: there is none. */
static uint32_t next_child(const struct namespace *ns, uint32_t dir,
			   uint32_t after)
{
	const schema_bytes name = after ? inode_name(ns, after) : no_path;
	struct index_place p;

	if (index_seek(ns, dir_of(ns, dir), name.ptr, name.len, &p) && after)
		index_step(&p);
	return index_at(ns, &p);
}

/* The entry after `slot` at or below `top`, parents first; 0 at the end. */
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
	uint64_t room = CHANGE_ROOM, n = 0;

	for (uint32_t slot = top; slot; slot = next_below(ns, top, slot)) {
		if (++n > MERGED_MAX)
			return -EIO;
		if (is_dir(ns, slot))
			room += ENTRY_ROOM;
		else if (is_unput(ns, slot))
			room += ENTRY_ROOM + 2 * PATH_BYTES_MAX;
	}
	return tree_has_room(ns, room, 0) ? 0 : -ENOSPC;
}

/* A file whose put is pending gets a step of its own: it need not be at
 * `source` when the step of the directory compares the two. */
void unchecked_merge(struct namespace *ns, uint32_t top, schema_bytes source)
{
	inode_own(ns, top)->flags |= OWN_MERGED;
	for (uint32_t slot = top; slot; slot = next_below(ns, top, slot)) {
		if (!is_dir(ns, slot) && is_unput(ns, slot)) {
			set_aside(ns, slot, no_path);
		} else if (is_dir(ns, slot) && dir_of(ns, slot)->complete_ms) {
			assume_dir(ns, slot);
			note_new_name(ns, slot);
		}
	}
	set_aside(ns, top, source);
}
