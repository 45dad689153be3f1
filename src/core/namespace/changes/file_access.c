/* Implements file_access.h. */

#include "core/namespace/changes/file_access.h"

#include <errno.h>
#include <string.h>

#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"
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

uint32_t file_access_default_mode(const struct namespace *ns,
				  const struct mount *m)
{
	struct mount_option o;
	const bool is_set = mount_find_option(ns, m, FILE_MODE_OPTION, &o);

	return mount_modes_of(&(schema_mount_option_array){ &o, is_set }).file;
}

void file_access_restore(struct namespace *ns, uint32_t dir, schema_bytes name,
			 const struct persist_op *s)
{
	const struct mount *m = mount_of(ns, dir);
	const struct file_access access = { .mode = s->mode & ~MODE_SET_IDS,
					    .uid = s->uid,
					    .gid = s->gid };

	if (!namespace_has_format(ns, FORMAT_0_10) || !mode_is_file(s->mode) ||
	    !may_be_stored(ns, dir) || tree_child(ns, dir, name.ptr, name.len))
		return;
	if (s->uid == m->uid && s->gid == m->gid &&
	    s->mode ==
		    (MODE_FILE | (file_access_default_mode(ns, m) & ~m->umask)))
		return;
	if (tree_has_space(ns, LEAVE_SPACE, 1))
		file_access_hold(ns, dir, name, (struct content){ 0 }, &access);
}
