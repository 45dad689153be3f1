/* Evaluates mode bits and POSIX ACLs as the Linux kernel does. */

#include "core/access_bits.h"

#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>

bool access_is_member(const struct access_user *who, uint32_t gid)
{
	for (size_t i = 0; i < who->n_groups; i++)
		if (who->groups[i] == gid)
			return true;
	return who->gid == gid;
}

static bool has_all(unsigned bits, unsigned wanted)
{
	return (bits & wanted) == wanted;
}

/* If an entry has an ACL, the group bits of its mode are the ACL's mask.  An
 * ACL lists its user entries before its group entries. */
bool access_is_granted(const struct access_user *who, const struct attr *a,
		       schema_bytes acl, unsigned wanted)
{
	const struct mount_group *view = &who->mount_group;
	const uint32_t mode = mount_group_shown_mode(view, a->mode);
	const bool is_member =
		access_is_member(who, mount_group_shown_gid(view, a->gid));
	/* What the view gives the owning group, whatever is stored. */
	const uint32_t least =
		mount_group_shown_mode(view, a->mode & ~0777U) >> 3;
	struct posix_acl_xattr_entry e;
	bool in_group = false, granted;
	unsigned tag, permissions;

	if (who->uid == a->uid)
		return has_all(mode >> 6, wanted);
	if (!acl.len)
		return has_all(is_member ? mode >> 3 : mode, wanted);
	for (size_t at = sizeof(struct posix_acl_xattr_header);
	     at + sizeof(e) <= acl.len; at += sizeof(e)) {
		memcpy(&e, (const char *)acl.ptr + at, sizeof(e));
		tag = le16toh(e.e_tag);
		permissions =
			le16toh(e.e_perm) | (tag == ACL_GROUP_OBJ ? least : 0);
		granted = has_all(permissions & mode >> 3, wanted);
		if (tag == ACL_USER && le32toh(e.e_id) == who->uid)
			return granted;
		if ((tag == ACL_GROUP_OBJ && is_member) ||
		    (tag == ACL_GROUP &&
		     access_is_member(who, le32toh(e.e_id)))) {
			if (granted)
				return true;
			in_group = true;
		}
	}
	return !in_group && has_all(a->mode, wanted);
}
