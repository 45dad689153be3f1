/* Implements file_access.h. */

#include "core/namespace/changes/file_access.h"

#include <string.h>

#include "core/namespace/format.h"
#include "core/namespace/tree/uncompared.h"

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

void file_access_leave(struct namespace *ns, uint32_t slot)
{
	const uint32_t dir = inode_at(ns, slot)->parent;
	const struct content c = {
		.mode = MODE_FILE,
		.mount = attrs_of(ns, inode_at(ns, slot))->mount,
	};
	struct file_access access;

	if (!mode_is_file(mode_of(ns, slot)) || !may_be_stored(ns, dir) ||
	    !file_access_get(ns, slot, &access) ||
	    !tree_has_space(ns, LEAVE_SPACE, 1))
		return;
	slot = inode_new(ns, dir, inode_name(ns, slot), &c);
	uncompared_add_new(ns, slot);
	file_access_set(ns, slot, &access);
}
