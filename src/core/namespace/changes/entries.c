/*
 * Applies the journal records that create an entry, remove it or set its
 * attributes: `create`, `remove` and `set_attr`.
 *
 * The namespace changes immediately.  Inside a mount, a created or modified
 * entry joins the backlog to be written back later.  A removal creates a
 * persist operation if the storage may have the entry.  Entries outside all
 * mounts exist only in the cache.
 */

#include <errno.h>
#include <string.h>

#include "base/path.h"
#include "base/time_ns.h"
#include "core/namespace/changes/access_bound.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/links/links.h"
#include "core/namespace/server_times.h"
#include "core/namespace/tree/uncompared.h"

#define MODE_SETGID 02000U

/* ---- create ---- */

static bool is_special(uint32_t mode)
{
	return (mode & MODE_TYPE) == MODE_PIPE ||
	       (mode & MODE_TYPE) == MODE_SOCKET;
}

static int check_create(const struct namespace *ns,
			const struct create_record *r)
{
	if (r->type > WRITE_MUST_CACHE)
		return -EINVAL;
	if (mode_is_dir(r->mode) || mode_is_file(r->mode))
		return 0;
	if (!mode_is_link(r->mode))
		return ns->image->writing && is_special(r->mode) ? 0 : -EINVAL;
	if (r->target.len > TARGET_MAX)
		return -ENAMETOOLONG;
	return r->target.len && !memchr(r->target.ptr, 0, r->target.len)
		       ? 0
		       : -EINVAL;
}

/* Checks that the missing path components, from t->name on, can be created. */
static int may_make(const struct namespace *ns, const struct create_record *r,
		    const struct target *t)
{
	const schema_bytes *path = &r->at.path;
	uint64_t space = CHANGE_SPACE;
	size_t at = t->end, len = path_length(ns, t->dir);
	schema_bytes name = t->name;

	for (; ns->image->writing && name.ptr;
	     name.ptr = path_component(path->ptr, path->len, &at, &name.len),
	     at += name.ptr ? name.len : 0) {
		len += 1 + name.len;
		space += xattrs_inherited_space(ns, t->dir);
		space += r->unchecked ? 1024 + 2 * len : 0; /* its operation */
		if (name.len > NEW_NAME_MAX || len > PATH_BYTES_MAX)
			return -ENAMETOOLONG;
	}
	return tree_has_space(ns, space, 0) ? 0 : -ENOSPC;
}

/* Initializes a new entry's private state.  In a mount, queues it for a put. */
static void own_new(struct namespace *ns, uint32_t slot,
		    const struct create_record *r)
{
	struct own *o = inode_own(ns, slot);
	const uint32_t mode = o->attrs.mode;
	const bool writing = r->writing && mode_is_file(mode);
	struct dirty_state *l;

	o->ctime_ns = inode_at(ns, slot)->mtime_ns;
	o->flags &= ~(uint32_t)OWN_ACCESS_FOUND;
	o->flags |= OWN_OWNER | OWN_TIME;
	if (o->attrs.mount)
		o->flags |= OWN_NOT_STORED;
	else if (dir_has_scratch(ns, inode_at(ns, slot)->parent))
		o->flags |= OWN_SCRATCH;
	if (o->attrs.mount && mode_is_dir(mode)) {
		o->flags |= OWN_NEW;
		dir_of(ns, slot)->complete_ms = ns->now_ms;
	}
	if (o->attrs.mount && is_special(mode)) {
		o->flags |= OWN_JOURNAL_ONLY;
	} else if (o->attrs.mount || writing) {
		l = backlog_mark_dirty(ns, slot, NEEDS_PUT);
		l->type = r->type ? (uint8_t)r->type : WRITE_ASYNC_THROUGH;
		l->writing = writing;
		if (r->exclusive)
			condition_require_absent(ns, slot,
						 writing ? CONFLICT_DROP
							 : CONFLICT_SET_ASIDE);
		backlog_requeue(ns, slot);
	}
	sums_add(ns, slot);
}

static uint32_t make_entry(struct namespace *ns, const struct target *t,
			   const struct create_record *r, uint32_t mode,
			   uint32_t umask)
{
	const struct attrs *above = attrs_of(ns, inode_at(ns, t->dir));
	struct content c = {
		.mode = mode,
		.uid = r->uid,
		.gid = r->gid,
		.mount = dir_has_scratch(ns, t->dir) ? 0 : above->mount,
		.mtime_ns = ns->now_ms * (uint64_t)TIME_NS_MS,
	};
	uint32_t slot;

	if (!ns->image->writing)
		return tree_add(ns, t->dir, t->name, &c);
	if (above->mode & MODE_SETGID) {
		c.gid = above->gid;
		c.mode |= mode_is_dir(mode) ? MODE_SETGID : 0;
	}
	if (mode_is_link(mode)) {
		c.mode = MODE_LINK | 0777;
		c.target = r->target;
		c.length = r->target.len;
	}
	slot = tree_add(ns, t->dir, t->name, &c);
	rename_log_note_creation(ns, slot);
	own_new(ns, slot, r);
	seen_created(ns, slot, r->unchecked);
	if (r->unchecked)
		unchecked_created(ns, slot);
	if (!mode_is_link(mode))
		xattrs_inherit(ns, slot, umask);
	file_access_arrived(ns, slot);
	return slot;
}

/* Creates the missing parent directories, and leaves the last component in
 * t->name.  They are searchable for everyone who may read the new entry, and
 * their owner has full access. */
static void make_parents(struct namespace *ns, const struct create_record *r,
			 struct target *t)
{
	const schema_bytes *path = &r->at.path;
	const uint32_t mode =
		MODE_DIR | 0700 | (r->mode & 0777) | (r->mode & 0444) >> 2;
	schema_bytes next;

	for (; (next.ptr = path_component(path->ptr, path->len, &t->end,
					  &next.len));
	     t->end += next.len) {
		t->dir = make_entry(ns, t, r, mode, r->umask & 077);
		t->name = next;
	}
}

int create_apply(struct namespace *ns, const struct create_record *r,
		 struct namespace_result *res)
{
	struct target t;
	int rv = check_create(ns, r);

	if (!rv)
		rv = target_follow(ns, &r->at, &t);
	if (rv)
		return rv;
	if (t.slot) {
		if (!r->parents || !mode_is_dir(r->mode) || !is_dir(ns, t.slot))
			return -EEXIST;
		dir_of(ns, t.slot)->flags &= (uint8_t)~DIR_MADE;
		res->id = inode_id(ns, t.slot);
		return 0;
	}
	if (t.more && !r->parents)
		return -ENOENT;
	rv = may_make(ns, r, &t);
	if (rv)
		return rv;
	dir_written(ns, t.dir);
	make_parents(ns, r, &t);
	res->id = inode_id(ns, make_entry(ns, &t, r,
					  r->mode & (MODE_TYPE | MODE_BITS),
					  r->umask & 0777));
	return 0;
}

/* ---- remove ---- */

/* Whether permissions at or below the directory may exist only in the journal,
 * so that a removal from the cache alone must spare them. */
static bool may_hold_access(const struct namespace *ns,
			    const struct remove_record *r, uint32_t slot)
{
	if (!r->cache_only || !namespace_has_format(ns, FORMAT_0_10) ||
	    !is_dir(ns, slot) || !may_be_stored(ns, slot) ||
	    !own_of(ns, slot) || own_has(ns, slot, OWN_JOURNAL_ONLY))
		return false;
	return dir_of(ns, slot)->n_children || uncompared_count(ns, slot) ||
	       own_of(ns, slot)->attrs.xattrs || file_access_is_set(ns, slot) ||
	       (bound_get(ns, slot) & BOUND_CLOSED);
}

/* The directory stays, and is listed again.  A walk of its tree could take too
 * long, so the caller must remove its entries first. */
static int spare_directory(struct namespace *ns, const struct remove_record *r,
			   const struct target *t, struct namespace_result *res)
{
	if (r->what == REMOVE_FILE)
		return -EISDIR;
	if (r->what == REMOVE_ALL && dir_of(ns, t->slot)->n_children)
		return -ENOTEMPTY;
	res->id = inode_id(ns, t->slot);
	dir_invalidate(ns, t->slot, (schema_bytes){ "", 0 });
	dir_invalidate(ns, t->dir, t->name);
	return 0;
}

static int may_remove(const struct namespace *ns, const struct remove_record *r,
		      uint32_t slot)
{
	int rv = may_leave(ns, slot);

	if (rv)
		return rv;
	if (r->only && r->only != inode_id(ns, link_primary(ns, slot)))
		return ERR_CHANGED;
	if (r->what == REMOVE_FILE && is_dir(ns, slot))
		return -EISDIR;
	if (r->what == REMOVE_DIRECTORY)
		rv = is_dir(ns, slot) ? check_dir_empty(ns, slot) : -ENOTDIR;
	if (!rv)
		rv = may_change(ns, slot);
	return rv ? rv : links_may_unlink(ns, slot, r->cache_only);
}

/* Returns true if no pending operation will change the file's stored
 * version. */
static bool has_final_version(const struct namespace *ns, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);
	struct storage_path path;

	return mode_is_file(mode_of(ns, slot)) && !is_unpersisted(ns, slot) &&
	       !(l && l->op) && storage_path_of(ns, slot, &path) &&
	       !persist_ops_above_path(ns, mount_of(ns, slot)->id,
				       path_bytes(&path))
			.move_in;
}

int remove_apply(struct namespace *ns, const struct remove_record *r,
		 struct namespace_result *res)
{
	struct target t;
	bool stays;
	int rv = target_find(ns, &r->at, &t);

	if (!rv && !may_leave(ns, t.slot) && !r->only &&
	    may_hold_access(ns, r, t.slot))
		return spare_directory(ns, r, &t, res);
	if (!rv)
		rv = may_remove(ns, r, t.slot);
	if (!rv && r->cache_only)
		rv = file_access_uncache(ns, &t.slot);
	else if (!rv)
		t.slot = links_unlink(ns, t.slot);
	if (rv)
		return rv;
	res->id = inode_id(ns, t.slot);
	note_ended(ns, t.slot);
	stays = r->cache_only && may_be_stored(ns, t.slot);
	if (!r->cache_only)
		persist_op_retire_link(ns, t.slot);
	if (!stays)
		rules_remove(ns, t.slot);
	if (!stays && may_be_stored(ns, t.slot) && r->only &&
	    namespace_has_format(ns, FORMAT_0_3) &&
	    has_final_version(ns, t.slot))
		persist_op_delete_version(ns, t.slot);
	else if (!stays && may_be_stored(ns, t.slot))
		persist_op_delete(ns, t.slot,
				  is_dir(ns, t.slot) &&
						  r->what != REMOVE_DIRECTORY
					  ? PERSIST_OP_DELETE_TREE
					  : PERSIST_OP_DELETE);
	if (!stays)
		condition_leave_name(ns, condition_exclusive_put(ns, t.slot));
	if (own_has(ns, t.slot, OWN_ASSUMED))
		unchecked_removed(ns, t.slot);
	if (!stays && may_be_stored(ns, t.slot) && is_dir(ns, t.slot) &&
	    r->what != REMOVE_DIRECTORY)
		seen_tree_remove(ns, t.slot);
	tree_remove(ns, t.slot);
	dir_written(ns, t.dir);
	if (stays)
		dir_invalidate(ns, t.dir, t.name);
	else
		dir_left(ns, t.dir);
	return 0;
}

/* ---- attributes ---- */

void entry_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c, uint32_t flags)
{
	const struct inode *i = inode_at(ns, slot);
	struct own *o = entry_changed(ns, slot);
	const bool differs = o->attrs.mode != c->mode ||
			     o->attrs.uid != c->uid || o->attrs.gid != c->gid ||
			     i->mtime_ns != c->mtime_ns;

	inode_set_attrs(ns, slot, c);
	xattrs_follow_mode(ns, slot);
	bound_note(ns, slot);
	o->flags |= differs ? flags : flags & OWN_TIME;
	if (differs && (flags & OWN_OWNER))
		o->flags &= ~(uint32_t)OWN_ACCESS_FOUND;
	/* A mount point's attributes are not those of the storage's root. */
	if (differs && o->attrs.mount && !(o->flags & OWN_JOURNAL_ONLY) &&
	    !tree_is_mount_point(ns, slot))
		backlog_add(ns, slot, NEEDS_ATTRS);
	links_set_attrs(ns, slot, c, flags);
}

int set_attr_apply(struct namespace *ns, const struct set_attr_record *r,
		   struct namespace_result *res)
{
	const uint32_t owner = GIVEN_MODE | GIVEN_UID | GIVEN_GID;
	char version[VERSION_MAX];
	struct content c;
	struct target t;
	int rv = target_find(ns, &r->at, &t);

	if (!rv)
		rv = may_change(ns, t.slot);
	if (rv)
		return rv;
	if (!tree_has_space(ns, sizeof(struct attrs), 0))
		return -ENOSPC;
	t.slot = link_primary(ns, t.slot);
	c = inode_content(ns, t.slot, version);
	c.uid = r->given & GIVEN_UID ? r->uid : c.uid;
	c.gid = r->given & GIVEN_GID ? r->gid : c.gid;
	c.mtime_ns = r->given & GIVEN_TIME ? r->mtime_ns : c.mtime_ns;
	if ((r->given & GIVEN_MODE) && !mode_is_link(c.mode))
		c.mode = (c.mode & ~MODE_BITS) | (r->mode & MODE_BITS);
	if (r->given & GIVEN_TIME)
		server_times_keep(ns, t.slot);
	if (ns->image->writing)
		entry_set_attrs(ns, t.slot, &c,
				(r->given & owner ? OWN_OWNER : 0) |
					(r->given & GIVEN_TIME ? OWN_TIME : 0));
	else
		inode_set_attrs(ns, t.slot, &c);
	res->id = inode_id(ns, t.slot);
	return 0;
}
