/*
 * Path resolution and the checks that all modifying commands share (target.h).
 */

#include "core/namespace/changes/target.h"

#include <errno.h>

#include "base/path.h"

static int check_path(const schema_bytes *path)
{
	const char *name;
	size_t at, n;

	if (path->len > PATH_BYTES_MAX)
		return -ENAMETOOLONG;
	for (at = 0; (name = path_component(path->ptr, path->len, &at, &n));
	     at += n)
		if (!path_name_ok(name, n))
			return n > PATH_NAME_MAX ? -ENAMETOOLONG : -EINVAL;
	return 0;
}

int target_follow(const struct namespace *ns, const struct path_at *at,
		  struct target *t)
{
	const schema_bytes *path = &at->path;
	bool read_only = false;
	schema_bytes name;
	int rv = check_path(path);

	if (!rv)
		rv = inode_lookup_ino(ns, at->dir, &t->slot);
	if (rv)
		return rv;
	t->dir = inode_at(ns, t->slot)->parent;
	t->name = inode_name(ns, t->slot);
	t->more = false;
	for (t->end = 0; (name.ptr = path_component(path->ptr, path->len,
						    &t->end, &name.len));
	     t->end += name.len) {
		if (!t->slot) {
			t->more = true;
			break;
		}
		if (!is_dir(ns, t->slot))
			return read_only ? -EROFS : -ENOTDIR;
		t->dir = t->slot;
		t->name = name;
		t->slot = tree_child(ns, t->dir, name.ptr, name.len);
		/* A writable mount may be nested in a read-only one. */
		read_only = refuses_names(ns, t->dir) &&
			    (!t->slot || is_read_only(ns, t->slot));
	}
	return read_only ? -EROFS : 0;
}

int target_find(const struct namespace *ns, const struct path_at *at,
		struct target *t)
{
	int rv = target_follow(ns, at, t);

	if (rv)
		return rv;
	if (!t->slot)
		return -ENOENT;
	return is_read_only(ns, t->slot) ? -EROFS : 0;
}

bool is_in_subtree(const struct namespace *ns, uint32_t slot, uint32_t top)
{
	while (slot != top && slot != ROOT_SLOT)
		slot = inode_at(ns, slot)->parent;
	return slot == top;
}

size_t path_length(const struct namespace *ns, uint32_t slot)
{
	size_t len = 0;

	for (; slot != ROOT_SLOT; slot = inode_at(ns, slot)->parent)
		len += 1 + inode_name(ns, slot).len;
	return len;
}

int may_leave(const struct namespace *ns, uint32_t slot)
{
	return slot == ROOT_SLOT || tree_leads_to_mount(ns, slot) ? -EBUSY : 0;
}

int check_dir_empty(const struct namespace *ns, uint32_t slot)
{
	const struct dir *d = dir_of(ns, slot);

	if (d->n_children)
		return -ENOTEMPTY;
	/* The operation deletes it only if it is empty in the storage too. */
	if (own_has(ns, slot, OWN_ASSUMED))
		return 0;
	return may_be_stored(ns, slot) && !d->complete_ms ? -EAGAIN : 0;
}

int may_change(const struct namespace *ns, uint32_t slot)
{
	if (!ns->image->writing)
		return 0;
	if (mount_of(ns, slot) && path_length(ns, slot) > PATH_BYTES_MAX)
		return -ENAMETOOLONG;
	return tree_has_space(ns, CHANGE_SPACE + persist_op_space(ns, slot), 1)
		       ? 0
		       : -ENOSPC;
}

int check_quota(const struct namespace *ns, uint32_t slot, uint32_t from,
		uint64_t bytes)
{
	uint64_t quota;
	const uint32_t dir = bytes ? rules_quota(ns, slot, &quota) : 0;

	if (!dir || (from && is_in_subtree(ns, from, dir)))
		return 0;
	return sums_of(ns, dir).bytes + bytes > quota ? -EDQUOT : 0;
}

void dir_left(struct namespace *ns, uint32_t dir)
{
	const struct dir *d = dir_of(ns, dir);
	const bool is_prefix = d->flags & DIR_TIME_OURS;

	if (d->n_children || !may_be_stored(ns, dir) || is_read_only(ns, dir) ||
	    tree_is_mount_point(ns, dir))
		return;
	if (mount_of(ns, dir)->stores_links
		    ? is_prefix || own_has(ns, dir, OWN_NEW)
		    : is_prefix && !own_has(ns, dir, OWN_JOURNAL_ONLY))
		backlog_add(ns, dir, NEEDS_PUT);
}
