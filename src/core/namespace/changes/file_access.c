/* Implements file_access.h. */

#include "core/namespace/changes/file_access.h"

#include <errno.h>
#include <string.h>

#include "base/path.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/uncompared.h"
#include "wire/mount_modes.h"

#define MODE_SET_IDS 06000U

/* More than an uncompared entry takes with its name, its ACL and an index. */
#define LEAVE_SPACE (UINT64_C(64) << 10)

/* OWN_OWNER is not set for an ACL that changed no mode, or for permissions that
 * the object has stored. */
bool file_access_is_set(const struct namespace *ns, uint32_t slot)
{
	if (!own_of(ns, slot) || !namespace_has_format(ns, FORMAT_0_9))
		return false;
	if (own_has(ns, slot, OWN_LINKED) ||
	    namespace_access_acl(ns, inode_id(ns, slot)).len)
		return true;
	return !own_has(ns, slot, OWN_ACCESS_FOUND) &&
	       (own_has(ns, slot, OWN_OWNER) ||
		(!is_dir(ns, slot) &&
		 mount_stores_metadata(ns, mount_of(ns, slot))));
}

bool file_access_get(const struct namespace *ns, uint32_t slot,
		     struct file_access *out)
{
	const struct attrs *a = attrs_of(ns, inode_at(ns, slot));
	schema_bytes acl;

	if (is_dir(ns, slot) || !file_access_is_set(ns, slot))
		return false;
	acl = namespace_access_acl(ns, inode_id(ns, slot));
	assert(acl.len <= sizeof(out->acl));
	if (acl.len)
		memcpy(out->acl, acl.ptr, acl.len);
	out->acl_len = acl.len;
	out->mode = a->mode & ~MODE_SET_IDS;
	out->uid = a->uid;
	out->gid = a->gid;
	return true;
}

void file_access_set(struct namespace *ns, uint32_t slot,
		     const struct file_access *a)
{
	char version[VERSION_MAX];
	struct content c = inode_content(ns, slot, version);
	struct own *o;

	if ((c.mode ^ a->mode) & MODE_TYPE)
		return;
	o = inode_own(ns, slot);
	o->flags = (o->flags & ~(uint32_t)OWN_ACCESS_FOUND) | OWN_OWNER;
	c.mode = a->mode;
	c.uid = a->uid;
	c.gid = a->gid;
	inode_set_attrs(ns, slot, &c);
	if (a->acl_len)
		xattrs_set_access_acl(ns, slot,
				      (schema_bytes){ a->acl, a->acl_len });
}

/* Returns an uncompared file with these permissions.  `c` is its content. */
static uint32_t file_access_hold(struct namespace *ns, uint32_t dir,
				 schema_bytes name, struct content c,
				 const struct file_access *access)
{
	uint32_t slot;

	c.mode = MODE_FILE;
	c.mount = attrs_of(ns, inode_at(ns, dir))->mount;
	slot = inode_new(ns, dir, name, &c);
	uncompared_add_new(ns, slot);
	file_access_set(ns, slot, access);
	return slot;
}

static bool file_access_passes(const struct namespace *ns, uint32_t slot,
			       struct file_access *out)
{
	return mode_is_file(mode_of(ns, slot)) &&
	       may_be_stored(ns, inode_at(ns, slot)->parent) &&
	       file_access_get(ns, slot, out);
}

void file_access_leave(struct namespace *ns, uint32_t slot)
{
	struct file_access access;

	if (file_access_passes(ns, slot, &access) &&
	    tree_has_space(ns, LEAVE_SPACE, 1))
		file_access_hold(ns, inode_at(ns, slot)->parent,
				 inode_name(ns, slot), (struct content){ 0 },
				 &access);
}

/* With the version, the permissions also override those that the storage has
 * for it, if they did so before. */
int file_access_uncache(struct namespace *ns, uint32_t *slot)
{
	const bool overrides = own_has(ns, *slot, OWN_OWNER | OWN_LINKED);
	struct file_access access;
	const bool passes = namespace_has_format(ns, FORMAT_0_10) &&
			    may_be_stored(ns, *slot) &&
			    file_access_passes(ns, *slot, &access);
	char version[VERSION_MAX];
	uint32_t held;

	if (passes && !tree_has_space(ns, LEAVE_SPACE, 1))
		return -ENOSPC;
	*slot = links_split(ns, *slot);
	if (!passes)
		return 0;
	held = file_access_hold(ns, inode_at(ns, *slot)->parent,
				inode_name(ns, *slot),
				inode_content(ns, *slot, version), &access);
	if (!overrides)
		own_of(ns, held)->flags &= ~(uint32_t)OWN_OWNER;
	return 0;
}

static struct mount_modes default_modes(const struct namespace *ns,
					const struct mount *m, const char *key)
{
	struct mount_option o;
	const bool is_set = mount_find_option(ns, m, key, &o);

	return mount_modes_of(&(schema_mount_option_array){ &o, is_set });
}

uint32_t file_access_default_mode(const struct namespace *ns,
				  const struct mount *m)
{
	return default_modes(ns, m, FILE_MODE_OPTION).file;
}

/* ---- entries that come back ---- */

static bool op_has_default_access(const struct namespace *ns,
				  const struct mount *m,
				  const struct persist_op *s)
{
	const uint32_t mode =
		mode_is_dir(s->mode) ? default_modes(ns, m, DIR_MODE_OPTION).dir
				     : file_access_default_mode(ns, m);

	return s->uid == m->uid && s->gid == m->gid &&
	       (s->mode & ~MODE_TYPE) == (mode & ~m->umask);
}

/* Returns the last known directory on the path of `s`, or 0 if the whole path
 * is known.  *name is the next name of the path. */
static uint32_t op_last_dir(const struct namespace *ns,
			    const struct persist_op *s, schema_bytes *name)
{
	uint32_t dir = entry_at(ns, s->mount, (schema_bytes){ "", 0 }), next;

	for (size_t at = 0; dir && is_dir(ns, dir) &&
			    (name->ptr = path_component(s->bytes, s->path_len,
							&at, &name->len));
	     at += name->len, dir = next) {
		next = tree_child(ns, dir, name->ptr, name->len);
		if (!next)
			return dir;
		if (tree_is_mount_point(ns, next))
			break;
	}
	return 0;
}

void file_access_restore(struct namespace *ns, const struct persist_op *s)
{
	const bool of_dir = mode_is_dir(s->mode);
	const uint32_t dropped = MODE_TYPE | (of_dir ? 0 : MODE_SET_IDS);
	const struct file_access access = {
		.mode = MODE_FILE | (s->mode & ~dropped),
		.uid = s->uid,
		.gid = s->gid,
	};
	char path[PATH_NAME_MAX];
	schema_bytes name;
	uint32_t dir;
	size_t len;

	if (!namespace_has_format(ns, FORMAT_0_10) ||
	    !(of_dir || mode_is_file(s->mode)))
		return;
	dir = op_last_dir(ns, s, &name);
	if (!dir || !may_be_stored(ns, dir) ||
	    op_has_default_access(ns, mount_of(ns, dir), s))
		return;
	len = (size_t)(s->bytes + s->path_len - (const char *)name.ptr);
	if (len + of_dir > sizeof(path) || !tree_has_space(ns, LEAVE_SPACE, 1))
		return;
	memcpy(path, name.ptr, len);
	if (of_dir)
		path[len++] = '/';
	file_access_hold(ns, dir, (schema_bytes){ path, len },
			 (struct content){ 0 }, &access);
}

void file_access_dir_left(struct namespace *ns, const struct persist_op *s)
{
	schema_bytes name;
	const uint32_t dir = op_last_dir(ns, s, &name);
	const uint32_t up = dir ? persist_ops_above_dir(ns, dir).node : 0;
	const uint32_t node = up ? node_below(ns, up, name) : 0;

	if (node && node_of(ns, node)->stale_dir)
		file_access_restore(ns, s);
}

/* Returns the first entry that holds permissions at or below the directory. */
static uint32_t first_held_below(const struct namespace *ns, uint32_t dir)
{
	const struct dir *u =
		uncompared_of(dir_of(ns, inode_at(ns, dir)->parent));
	const schema_bytes name = inode_name(ns, dir);
	char prefix[PATH_NAME_MAX + 1];
	struct index_place p;
	schema_bytes held;
	uint32_t slot;

	if (!u)
		return 0;
	memcpy(prefix, name.ptr, name.len);
	prefix[name.len] = '/';
	index_seek(ns, u, prefix, name.len + 1, &p);
	slot = index_at(ns, &p);
	if (!slot)
		return 0;
	held = inode_name(ns, slot);
	return held.len > name.len && !memcmp(held.ptr, prefix, name.len + 1)
		       ? slot
		       : 0;
}

void file_access_dir_found(struct namespace *ns, uint32_t dir, bool no_owner)
{
	const size_t skip = inode_name(ns, dir).len + 1;
	struct file_access access = { 0 };
	char path[PATH_NAME_MAX];
	uint32_t held;

	while ((held = first_held_below(ns, dir)) &&
	       tree_has_space(ns, LEAVE_SPACE, 1)) {
		const struct attrs *a = attrs_of(ns, inode_at(ns, held));
		const schema_bytes name = inode_name(ns, held);
		const schema_bytes below = { path, name.len - skip };
		const bool passes = own_of(ns, held); /* not after a reset */

		access.mode = a->mode;
		access.uid = a->uid;
		access.gid = a->gid;
		memcpy(path, (const char *)name.ptr + skip, below.len);
		uncompared_drop(ns, held);
		if (passes && below.len) {
			file_access_hold(ns, dir, below, (struct content){ 0 },
					 &access);
		} else if (passes && no_owner) {
			access.mode = MODE_DIR | (access.mode & ~MODE_TYPE);
			file_access_set(ns, dir, &access);
		}
	}
}
