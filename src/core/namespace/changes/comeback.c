/* Implements comeback.h. */

#include "core/namespace/changes/comeback.h"

#include "base/path.h"
#include "core/namespace/changes/access_bound.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/format.h"
#include "core/namespace/tree/uncompared.h"

/* A path_node.stale_dir that is no id: objects stay below the node's path. */
#define HAS_LEFTOVERS (UINT64_C(1) << 32)

/* An empty directory has only lost what was held or closed in it. */
void comeback_op_created(const struct namespace *ns, struct persist_op *s,
			 uint32_t slot)
{
	uint32_t bound;

	if (!namespace_has_format(ns, FORMAT_0_10) || !is_dir(ns, slot) ||
	    !persist_op_covers(s))
		return;
	bound = bound_get(ns, slot);
	if (uncompared_count(ns, slot))
		bound |= BOUND_CLOSED;
	s->staged.workers[OP_BOUND] = bound;
}

/* ---- the permissions of an operation ---- */

static bool op_has_access(const struct namespace *ns,
			  const struct persist_op *s)
{
	return namespace_has_format(ns, FORMAT_0_10) &&
	       (mode_is_dir(s->mode) || mode_is_file(s->mode));
}

/* Returns the bound of its directory.  A moved entry may have become more
 * private since. */
static uint32_t op_access(const struct namespace *ns,
			  const struct persist_op *s, struct file_access *out)
{
	const bool of_dir = mode_is_dir(s->mode);
	uint32_t bound = s->staged.workers[OP_BOUND], slot;
	struct file_access now;

	out->mode = of_dir ? s->mode : s->mode & ~MODE_SET_IDS;
	out->uid = s->uid;
	out->gid = s->gid;
	out->acl_len = 0;
	if (!inode_lookup_ino(ns, s->ino, &slot) &&
	    is_dir(ns, slot) == of_dir) {
		file_access_read(ns, slot, &now);
		file_access_meet(out, &now);
		bound &= bound_get(ns, slot) | BOUND_CLOSED;
	}
	if (of_dir && s->kind != PERSIST_OP_DELETE)
		return bound | BOUND_CLOSED;
	return of_dir && (bound & BOUND_CLOSED) ? bound : BOUND_ALL;
}

/* The permissions of the operation's file, or of any file in its directory. */
static void op_file_access(const struct namespace *ns,
			   const struct persist_op *s, uint32_t root,
			   struct file_access *out)
{
	const struct mount *m = mount_of(ns, root);
	const uint32_t bound = op_access(ns, s, out);

	if (mode_is_dir(s->mode))
		file_access_of_bound(ns, m, MODE_FILE,
				     file_access_bound_above(m, out, bound),
				     out);
}

/* ---- paths ---- */

/* A path as the last stored directory on it, and the rest. */
struct place {
	uint32_t dir;
	schema_bytes rest;
	bool is_name;   /* The rest is one name. */
	uint32_t entry; /* under the first name of the rest, or 0 */
};

/* Returns false for a mount's root, and below a nested mount. */
static bool place_find(const struct namespace *ns, uint32_t mount,
		       schema_bytes path, struct place *out)
{
	schema_bytes name;

	out->dir = entry_at(ns, mount, (schema_bytes){ "", 0 });
	for (size_t at = 0;
	     out->dir &&
	     (name.ptr = path_component(path.ptr, path.len, &at, &name.len));
	     at += name.len, out->dir = out->entry) {
		out->rest = (schema_bytes){ name.ptr, path.len - at };
		out->is_name = name.len == out->rest.len;
		out->entry = tree_child(ns, out->dir, name.ptr, name.len);
		if (out->entry && tree_is_mount_point(ns, out->entry))
			return false;
		if (out->is_name || !out->entry || !is_dir(ns, out->entry) ||
		    !may_be_stored(ns, out->entry))
			return true;
	}
	return false;
}

/* A directory that has taken a name on the path may show the object. */
static void hold_at(struct namespace *ns, uint32_t mount, schema_bytes path,
		    const struct file_access *a, uint32_t bound)
{
	struct place p;

	if (!place_find(ns, mount, path, &p) ||
	    (!p.entry && !(bound & BOUND_CLOSED) &&
	     file_access_is_default(ns, p.dir, a->mode, a->uid, a->gid)))
		return;
	file_access_hold_path(ns, p.dir, p.rest, a, bound);
	if (p.entry && is_dir(ns, p.entry) && mount_of(ns, p.entry) &&
	    (!p.is_name || mode_is_dir(a->mode)))
		bound_close(
			ns, p.entry,
			file_access_bound_above(mount_of(ns, p.dir), a, bound));
}

/* Later moves may or may not take the object along. */
static void hold_for_op(struct namespace *ns, const struct persist_op *s,
			schema_bytes path, const struct file_access *a,
			uint32_t bound)
{
	struct storage_path later = { .len = 0 };

	hold_at(ns, s->mount, path, a, bound);
	if (storage_path_replace_top(&later, 0, path) &&
	    storage_path_after_moves(ns, s, &later) &&
	    (later.len != path.len ||
	     !is_at_or_below(path_bytes(&later), path)))
		hold_at(ns, s->mount, path_bytes(&later), a, bound);
}

/* ---- the ends of operations ---- */

static bool is_entry_of(const struct namespace *ns, const struct persist_op *s,
			uint32_t slot)
{
	return slot && own_of(ns, slot) && own_of(ns, slot)->ino == s->ino;
}

/* Whether a recovery has moved the entry back, with all that is below it. */
static bool is_moved_back(const struct namespace *ns,
			  const struct persist_op *s)
{
	const uint32_t ref =
		persist_ops_above_path(ns, s->mount, persist_op_path(s))
			.move_in;
	const struct persist_op *move = ref ? at_ref(ns, ref) : NULL;

	return s->kind == PERSIST_OP_MOVE &&
	       is_entry_of(ns, s, entry_at(ns, s->mount, persist_op_path(s))) &&
	       !(move && move->number > s->number);
}

void comeback_op_failed(struct namespace *ns, const struct persist_op *s)
{
	struct file_access access;
	uint32_t bound;

	if (!namespace_has_format(ns, FORMAT_0_10))
		return;
	for (uint32_t up = node_of(ns, s->node)->up; up;
	     up = node_of(ns, up)->up)
		if (!node_of(ns, up)->stale_dir)
			node_of(ns, up)->stale_dir = HAS_LEFTOVERS;
	if (!op_has_access(ns, s) || is_moved_back(ns, s))
		return;
	bound = op_access(ns, s, &access);
	hold_for_op(ns, s, persist_op_path(s), &access, bound);
}

/* Finds the name that a put or a move writes, after the later moves of its
 * directory.  A later move of the file itself has yet to replace its target. */
static bool target_find(const struct namespace *ns, const struct persist_op *s,
			struct place *out)
{
	const schema_bytes path = s->kind == PERSIST_OP_MOVE
					  ? persist_op_to(s)
					  : persist_op_path(s);
	const char *slash = memrchr(path.ptr, '/', path.len);
	const size_t skip =
		slash ? (size_t)(slash - (const char *)path.ptr) + 1 : 0;

	out->dir = slash ? entry_after_moves(
				   ns, s, (schema_bytes){ path.ptr, skip - 1 })
			 : entry_at(ns, s->mount, (schema_bytes){ "", 0 });
	if (!out->dir || !is_dir(ns, out->dir))
		return false;
	out->rest = (schema_bytes){ (const char *)path.ptr + skip,
				    path.len - skip };
	out->entry = tree_child(ns, out->dir, out->rest.ptr, out->rest.len);
	return true;
}

/* Permissions that a later change has left at the name must stay. */
static void file_op_done(struct namespace *ns, const struct persist_op *s,
			 schema_bytes version)
{
	struct place p;

	if (s->kind == PERSIST_OP_DELETE) {
		if (place_find(ns, s->mount, persist_op_path(s), &p) &&
		    p.is_name && (!p.entry || is_dir(ns, p.entry)) &&
		    node_of(ns, s->node)->covers == 1)
			file_access_release(ns, p.dir, p.rest);
	} else if ((s->kind == PERSIST_OP_MOVE || s->kind == PERSIST_OP_PUT) &&
		   version.len && target_find(ns, s, &p) &&
		   is_entry_of(ns, s, p.entry)) {
		file_access_release(ns, p.dir, p.rest);
	}
}

void comeback_op_done(struct namespace *ns, const struct persist_op *s,
		      schema_bytes version)
{
	if (!op_has_access(ns, s))
		return;
	if (mode_is_file(s->mode))
		file_op_done(ns, s, version);
	else if (s->kind != PERSIST_OP_MOVE && persist_op_covers(s) &&
		 (node_of(ns, s->node)->stale_dir ||
		  (s->kind == PERSIST_OP_DELETE &&
		   (s->staged.workers[OP_BOUND] & BOUND_CLOSED))))
		comeback_op_failed(ns, s);
}

void comeback_spared(struct namespace *ns, const struct persist_op *s,
		     uint64_t heir)
{
	const struct persist_op *put = heir ? persist_op_find(ns, heir) : NULL;
	struct file_access had, has;
	struct place p;

	if (!put || !op_has_access(ns, s) ||
	    !place_find(ns, put->mount, persist_op_path(put), &p))
		return;
	op_file_access(ns, s, p.dir, &had);
	op_access(ns, put, &has);
	if (file_access_meet(&has, &had))
		hold_for_op(ns, put, persist_op_path(put), &had, BOUND_ALL);
}

void comeback_set_aside(struct namespace *ns, const struct persist_op *s,
			uint32_t slot, schema_bytes path)
{
	const uint32_t root = entry_at(ns, s->mount, (schema_bytes){ "", 0 });
	struct file_access access;

	if (!root || !op_has_access(ns, s))
		return;
	if (slot && mode_is_file(mode_of(ns, slot)) &&
	    !is_unpersisted(ns, slot))
		file_access_read(ns, slot, &access);
	else
		op_file_access(ns, s, root, &access);
	hold_for_op(ns, s, path, &access, BOUND_ALL);
}
