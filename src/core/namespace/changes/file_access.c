/* Implements file_access.h. */

#include "core/namespace/changes/file_access.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/acl_limits.h"
#include "base/path.h"
#include "core/namespace/changes/access_bound.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/uncompared.h"
#include "wire/mount_modes.h"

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

void file_access_read(const struct namespace *ns, uint32_t slot,
		      struct file_access *out)
{
	const struct attrs *a = attrs_of(ns, inode_at(ns, slot));
	const schema_bytes acl = xattrs_access_acl(ns, slot);

	assert(acl.len <= sizeof(out->acl));
	if (acl.len)
		memcpy(out->acl, acl.ptr, acl.len);
	out->acl_len = acl.len;
	out->mode = is_dir(ns, slot) ? a->mode : a->mode & ~MODE_SET_IDS;
	out->uid = a->uid;
	out->gid = a->gid;
}

bool file_access_get(const struct namespace *ns, uint32_t slot,
		     struct file_access *out)
{
	if (is_dir(ns, slot) || !file_access_is_set(ns, slot))
		return false;
	file_access_read(ns, slot, out);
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
	bound_note(ns, slot);
}

/* ---- meets ---- */

static uint32_t mode_without_acl(const struct file_access *a)
{
	return acl_limited_mode(
		a->mode |
		(a->acl_len ? acl_limits_of_posix(a->acl, a->acl_len) : 0));
}

/* The owner's own bits do not matter, because the owner may change them. */
bool file_access_meet(struct file_access *a, const struct file_access *b)
{
	const uint32_t was = mode_without_acl(a), other = mode_without_acl(b);
	uint32_t rights = was & other & 077, mode;

	if (a->uid == b->uid && a->gid == b->gid && a->mode == b->mode &&
	    a->acl_len == b->acl_len && !memcmp(a->acl, b->acl, a->acl_len))
		return false;
	if (a->gid != b->gid)
		rights = mode_common_rights(rights);
	mode = (was & ~077U) | rights | (other & MODE_STICKY);
	if (mode == was && !a->acl_len && (a->uid == b->uid || !a->uid))
		return false;
	a->mode = mode;
	a->uid = a->uid == b->uid ? a->uid : 0;
	a->acl_len = 0;
	return true;
}

/* Unlike file_access_set(), this also takes an ACL away. */
static void file_access_narrow(struct namespace *ns, uint32_t slot,
			       const struct file_access *limit)
{
	struct file_access access;

	file_access_read(ns, slot, &access);
	if (!file_access_meet(&access, limit))
		return;
	xattrs_drop_access_acl(ns, slot);
	file_access_set(ns, slot, &access);
}

/* ---- holding ---- */

/* Returns the entry that holds permissions under this name, or 0. */
static uint32_t held_at(const struct namespace *ns, uint32_t dir,
			schema_bytes name)
{
	const uint32_t slot = uncompared_child(ns, dir, name);

	return slot && own_of(ns, slot) ? slot : 0;
}

static bool is_held_dir(const struct namespace *ns, uint32_t held)
{
	const schema_bytes name = inode_name(ns, held);

	return ((const char *)name.ptr)[name.len - 1] == '/';
}

/* Returns the bound, and the permissions with the type that they stand for. */
static uint32_t held_read(const struct namespace *ns, uint32_t held,
			  struct file_access *out)
{
	file_access_read(ns, held, out);
	if (!is_held_dir(ns, held))
		return BOUND_ALL;
	out->mode = MODE_DIR | (mode_of(ns, held) & ~MODE_TYPE);
	return bound_get(ns, held);
}

/* Returns an uncompared file with these permissions, or with their meet with
 * those that are held already.  `c` is its content. */
static uint32_t file_access_hold(struct namespace *ns, uint32_t dir,
				 schema_bytes name, struct content c,
				 struct file_access *access)
{
	const uint32_t held = held_at(ns, dir, name);
	struct file_access other;
	uint32_t slot;

	if (held && namespace_has_format(ns, FORMAT_0_10)) {
		held_read(ns, held, &other);
		file_access_meet(access, &other);
	}
	access->mode = MODE_FILE | (access->mode & ~MODE_TYPE);
	c.mode = MODE_FILE;
	c.mount = attrs_of(ns, inode_at(ns, dir))->mount;
	slot = inode_new(ns, dir, name, &c);
	uncompared_add_new(ns, slot);
	file_access_set(ns, slot, access);
	return slot;
}

uint32_t file_access_bound_above(const struct mount *m,
				 const struct file_access *a, uint32_t bound)
{
	return bound_meet(BOUND_CLOSED | bound_of_access(m, mode_without_acl(a),
							 a->uid, a->gid),
			  bound & BOUND_CLOSED ? bound : BOUND_ALL);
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
	const uint32_t dir = inode_at(ns, slot)->parent;
	struct file_access access;

	if (!file_access_passes(ns, slot, &access))
		return;
	if (tree_has_space(ns, LEAVE_SPACE, 1))
		file_access_hold(ns, dir, inode_name(ns, slot),
				 (struct content){ 0 }, &access);
	else if (namespace_has_format(ns, FORMAT_0_10))
		bound_narrow(ns, dir, BOUND_CLOSED | BOUND_ALL);
}

/* Usually the new file gives no more, and passes its own permissions on. */
void file_access_displace(struct namespace *ns, uint32_t old, uint32_t slot)
{
	struct file_access had, has;

	if (!namespace_has_format(ns, FORMAT_0_10) ||
	    !mode_is_file(mode_of(ns, old)))
		return;
	file_access_read(ns, old, &had);
	file_access_read(ns, slot, &has);
	if (mode_is_file(has.mode) && file_access_is_set(ns, slot)
		    ? file_access_meet(&has, &had)
		    : file_access_is_set(ns, old))
		file_access_hold_path(ns, inode_at(ns, old)->parent,
				      inode_name(ns, old), &had, BOUND_ALL);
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

static uint32_t default_mode(const struct namespace *ns, const struct mount *m,
			     uint32_t type)
{
	const uint32_t bits =
		mode_is_dir(type) ? default_modes(ns, m, DIR_MODE_OPTION).dir
				  : file_access_default_mode(ns, m);

	return (type & MODE_TYPE) | (bits & ~m->umask);
}

bool file_access_is_default(const struct namespace *ns, uint32_t dir,
			    uint32_t mode, uint32_t uid, uint32_t gid)
{
	const struct mount *m = mount_of(ns, dir);

	return uid == m->uid && gid == m->gid &&
	       mode == default_mode(ns, m, mode);
}

void file_access_of_bound(const struct namespace *ns, const struct mount *m,
			  uint32_t type, uint32_t bound,
			  struct file_access *out)
{
	const uint32_t rights = (mode_is_dir(type) ? bound >> 6 : bound) & 077;

	out->mode = default_mode(ns, m, type) & (~077U | rights);
	out->uid = bound & BOUND_OWNER ? m->uid : 0;
	out->gid = m->gid;
	out->acl_len = 0;
}

/* ---- paths ---- */

/* Returns the length of the longest directory of the path that can be held. */
static size_t path_cut(schema_bytes path)
{
	const char *slash =
		memrchr(path.ptr, '/', MIN(path.len, PATH_NAME_MAX));

	return slash ? (size_t)(slash - (const char *)path.ptr) : 0;
}

void file_access_hold_path(struct namespace *ns, uint32_t dir,
			   schema_bytes path, const struct file_access *access,
			   uint32_t bound)
{
	const struct mount *m = mount_of(ns, dir);
	const uint32_t above = file_access_bound_above(m, access, bound);
	struct file_access kept = *access;
	char name[PATH_NAME_MAX];
	uint32_t held;

	if (path.len + mode_is_dir(kept.mode) > sizeof(name)) {
		path.len = path_cut(path);
		bound = above;
		file_access_of_bound(ns, m, MODE_DIR, BOUND_ALL, &kept);
	}
	if (!path.len || !tree_has_space(ns, CHANGE_SPACE / 2, 1)) {
		bound_narrow(ns, dir, above);
		return;
	}
	memcpy(name, path.ptr, path.len);
	path.ptr = name;
	if (!mode_is_dir(kept.mode)) {
		file_access_hold(ns, dir, path, (struct content){ 0 }, &kept);
		return;
	}
	name[path.len++] = '/';
	held = held_at(ns, dir, path);
	if (held)
		bound = bound_meet(bound, bound_get(ns, held));
	bound_set(ns,
		  file_access_hold(ns, dir, path, (struct content){ 0 }, &kept),
		  bound);
	bound_narrow(ns, dir, above & BOUND_ALL);
}

void file_access_release(struct namespace *ns, uint32_t dir, schema_bytes name)
{
	const uint32_t held = held_at(ns, dir, name);

	if (held)
		uncompared_drop(ns, held);
}

/* Returns the entry at `p` if it is held for the directory or below it. */
static uint32_t held_below(const struct namespace *ns, uint32_t dir,
			   struct index_place *p)
{
	const uint32_t slot = index_at(ns, p);
	const schema_bytes name = inode_name(ns, dir);
	schema_bytes held;

	if (!slot)
		return 0;
	held = inode_name(ns, slot);
	return held.len > name.len && !memcmp(held.ptr, name.ptr, name.len) &&
			       ((const char *)held.ptr)[name.len] == '/'
		       ? slot
		       : 0;
}

static uint32_t first_held_below(const struct namespace *ns, uint32_t dir,
				 struct index_place *p)
{
	const struct dir *u =
		uncompared_of(dir_of(ns, inode_at(ns, dir)->parent));
	const schema_bytes name = inode_name(ns, dir);
	char prefix[PATH_NAME_MAX + 1];

	if (!u)
		return 0;
	memcpy(prefix, name.ptr, name.len);
	prefix[name.len] = '/';
	index_seek(ns, u, prefix, name.len + 1, p);
	return held_below(ns, dir, p);
}

/* The permissions stay with the name, because the new directory may leave it
 * again before anything is stored. */
void file_access_arrived(struct namespace *ns, uint32_t slot)
{
	struct file_access access;
	struct index_place p;
	uint32_t held;

	bound_note(ns, slot);
	if (!is_dir(ns, slot) || !mount_of(ns, slot))
		return;
	for (held = first_held_below(ns, slot, &p); held;
	     index_step(&p), held = held_below(ns, slot, &p)) {
		const uint32_t bound = held_read(ns, held, &access);

		if (own_of(ns, held)) /* not after a reset */
			bound_close(ns, slot,
				    file_access_bound_above(mount_of(ns, slot),
							    &access, bound));
	}
}

/* ---- objects that are found ---- */

static void dir_found(struct namespace *ns, uint32_t dir, bool no_owner)
{
	const size_t skip = inode_name(ns, dir).len + 1;
	struct file_access access;
	char path[PATH_NAME_MAX];
	struct index_place p;
	uint32_t held;

	while ((held = first_held_below(ns, dir, &p))) {
		const schema_bytes name = inode_name(ns, held);
		const uint32_t bound = held_read(ns, held, &access);
		const bool passes = own_of(ns, held); /* not after a reset */
		schema_bytes below = { path, name.len - skip };

		memcpy(path, (const char *)name.ptr + skip, below.len);
		uncompared_drop(ns, held);
		if (!passes)
			continue;
		if (below.len) {
			below.len -= mode_is_dir(access.mode);
			file_access_hold_path(ns, dir, below, &access, bound);
			continue;
		}
		bound_close(ns, dir, bound);
		if (no_owner && !file_access_is_default(ns, dir, access.mode,
							access.uid, access.gid))
			file_access_set(ns, dir, &access);
	}
}

/* The object was found while another entry had its name. */
static void file_found(struct namespace *ns, uint32_t slot, bool no_owner)
{
	const uint32_t held =
		held_at(ns, inode_at(ns, slot)->parent, inode_name(ns, slot));
	struct file_access access;

	if (!held)
		return;
	held_read(ns, held, &access);
	uncompared_drop(ns, held);
	if (no_owner && file_access_is_set(ns, slot))
		file_access_narrow(ns, slot, &access);
	else if (no_owner)
		file_access_set(ns, slot, &access);
}

/* If the bound says no more than the mount does, a held owner stays. */
static void apply_bound(struct namespace *ns, uint32_t slot, uint32_t bound)
{
	const struct attrs *a = attrs_of(ns, inode_at(ns, slot));
	struct file_access limit;

	file_access_of_bound(ns, mount_of(ns, slot), a->mode, bound, &limit);
	if (file_access_is_default(ns, slot, limit.mode, limit.uid,
				   limit.gid)) {
		limit.uid = a->uid;
		limit.mode |= mode_is_file(a->mode) ? bound & 011 : 0;
	}
	file_access_narrow(ns, slot, &limit);
}

void file_access_found(struct namespace *ns, uint32_t slot, bool no_owner)
{
	uint32_t bound;

	if (!namespace_has_format(ns, FORMAT_0_10) || is_linked(ns, slot))
		return;
	if (is_dir(ns, slot))
		dir_found(ns, slot, no_owner);
	else if (mode_is_file(mode_of(ns, slot)))
		file_found(ns, slot, no_owner);
	else
		return;
	bound = no_owner ? bound_in_force(ns, inode_at(ns, slot)->parent) : 0;
	if (bound & BOUND_CLOSED)
		apply_bound(ns, slot, bound);
}

void file_access_keep_private(struct namespace *ns, uint32_t slot,
			      uint32_t mode)
{
	const struct attrs *a = attrs_of(ns, inode_at(ns, slot));

	if (!(mode & 077) && (a->mode & 077) &&
	    namespace_has_format(ns, FORMAT_0_10) && !is_linked(ns, slot) &&
	    (default_mode(ns, mount_of(ns, slot), mode) & 077))
		file_access_narrow(
			ns, slot,
			&(struct file_access){ .mode = mode, .uid = a->uid });
}
