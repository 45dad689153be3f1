/* Commits files that were uploaded while they were being written (spill.h). */

#include "core/namespace/changes/spill.h"

#include <errno.h>
#include <string.h>

#include "core/namespace/conditions/condition.h"

static_assert(SPILL_PATH_BYTES == PATH_BYTES_MAX + 1,
	      "a spill path must fit into a persist operation");

int spill_choose_dir(const struct namespace *ns, const struct inode_view *file,
		     struct inode_view *dir)
{
	int rv;

	if (!file->mount || !(file->flags & ATTR_WRITABLE))
		return -EROFS;
	if (!mode_is_file(file->mode) || file->is_mount_point)
		return -EINVAL;
	rv = namespace_get(ns, file->parent, dir);
	while (!rv && !dir->is_mount_point &&
	       persist_ops_above_dir(ns, (uint32_t)dir->id).covered)
		rv = namespace_get(ns, dir->parent, dir);
	return rv;
}

static schema_bytes last_name(schema_bytes path)
{
	const char *bytes = path.ptr;
	size_t at = path.len;

	while (at > 0 && bytes[at - 1] != '/')
		at--;
	return (schema_bytes){ at ? bytes + at : bytes, path.len - at };
}

ssize_t spill_path(const struct namespace *ns, const struct spilled *object,
		   char out[SPILL_PATH_BYTES])
{
	schema_bytes rest = object->path;
	struct storage_path dir = { .len = 0 };
	uint32_t slot;

	if (object->dir) {
		if (inode_lookup_ino(ns, object->dir, &slot) ||
		    !is_dir(ns, slot) || !mount_of(ns, slot))
			return -ENOLINK;
		if (!storage_path_of(ns, slot, &dir))
			return -ENAMETOOLONG;
		if (dir.len)
			dir.bytes[dir.len++] = '/';
		rest = last_name(rest);
	}
	if (!rest.len)
		return -EINVAL;
	if (dir.len + rest.len > PATH_BYTES_MAX)
		return -ENAMETOOLONG;
	memcpy(out, dir.bytes, dir.len);
	memcpy(out + dir.len, rest.ptr, rest.len);
	out[dir.len + rest.len] = '\0';
	return (ssize_t)(dir.len + rest.len);
}

bool spill_is_moving(const struct namespace *ns, const struct spilled *object)
{
	const schema_bytes name = last_name(object->path);
	const struct persist_op *s;
	schema_bytes moved;
	uint32_t ref;

	if (!ns->image->writing || !name.len)
		return false;
	for (ref = writing_of(ns)->moves.first; ref; ref = s->moves.behind) {
		s = at_ref(ns, ref);
		moved = last_name(persist_op_path(s));
		if (moved.len == name.len &&
		    memcmp(moved.ptr, name.ptr, name.len) == 0)
			return true;
	}
	return false;
}

bool spill_dir_is_moving(const struct namespace *ns,
			 const struct spilled *object)
{
	uint32_t slot;

	return object->dir && inode_lookup_ino(ns, object->dir, &slot) == 0 &&
	       is_dir(ns, slot) && persist_ops_above_dir(ns, slot).move_in;
}

int spill_may_commit(const struct namespace *ns, uint32_t slot,
		     const struct commit_record *r)
{
	char path[SPILL_PATH_BYTES];
	const ssize_t len = spill_path(ns, &r->spilled, path);

	if (r->staged.draft || !mount_of(ns, slot) || !r->spilled.version.len ||
	    r->spilled.version.len > VERSION_MAX ||
	    (r->type != WRITE_THROUGH && r->type != WRITE_CACHE_THROUGH))
		return -EINVAL;
	if (len < 0)
		return (int)len;
	if (writing_of(ns)->n_moves >= MOVES_MAX)
		return -EAGAIN;
	/* The hidden path may need as many nodes as the file's path. */
	return tree_has_space(ns, CHANGE_SPACE + 2 * persist_op_space(ns, slot),
			      1)
		       ? 0
		       : -ENOSPC;
}

/*
 * An operation that has claimed an earlier version still runs before the move,
 * but its end no longer affects the entry.
 *
 * The object has the attributes that the file had when the upload began.  On a
 * storage with native renames, an operation then sets the current ones.  On
 * other storages that would cost another copy, so it is done only if they have
 * changed.
 */
void spill_commit(struct namespace *ns, uint32_t slot,
		  const struct spilled *object)
{
	char from[SPILL_PATH_BYTES];
	const ssize_t len = spill_path(ns, object, from);
	struct own *o = own_of(ns, slot);
	struct dirty_state *l = dirty_of(ns, slot);
	struct storage_path to;
	const bool fits = storage_path_of(ns, slot, &to);

	assert(len > 0 && fits);
	l->needs = object->dir ? NEEDS_ATTRS
			       : (l->needs | l->claimed) & NEEDS_ATTRS;
	l->op = 0;
	l->claimed = 0;
	l->first = false;
	o->flags &= ~(uint32_t)(OWN_NOT_STORED | OWN_UNSURE | OWN_FOREIGN |
				OWN_JOURNAL_ONLY);
	o->flags |= OWN_OWNER;
	inode_set_version(ns, slot, object->version);
	persist_op_move(ns, slot, (schema_bytes){ from, (size_t)len },
			path_bytes(&to));
	persist_op_find(ns, writing_of(ns)->made)->staged.mark = MOVES_SPILL;
	condition_bind_move(ns, slot);
}
