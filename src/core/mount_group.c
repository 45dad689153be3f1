/* Converts between stored and shown attributes (core/mount_group.h). */
#include "core/mount_group.h"

#include <linux/posix_acl.h>

#include "core/acl.h"

/* Bits of st_mode; pure code does not include <sys/stat.h>. */
#define TYPE_MASK   0170000U
#define DIRECTORY   0040000U
#define SYMLINK     0120000U
#define SET_GID     02000U
#define GROUP_BITS  070U
#define OTHERS_BITS 07U

/* An ACL entry begins with its tag, and has its permissions at this offset. */
enum { ACL_ENTRY_BYTES = 8, ACL_PERMISSIONS = 2 };

static bool mount_group_is_dir(uint32_t mode)
{
	return (mode & TYPE_MASK) == DIRECTORY;
}

/* The permission bits that are always shown. */
static uint32_t mount_group_granted(const struct mount_group *g, uint32_t mode)
{
	if (!g->is_set || (mode & TYPE_MASK) == SYMLINK)
		return 0;
	return (g->writable ? 0660U : 0440U) |
	       (mount_group_is_dir(mode) ? 0110U : 0);
}

uint32_t mount_group_shown_gid(const struct mount_group *g, uint32_t stored)
{
	return g->is_set ? g->gid : stored;
}

uint32_t mount_group_shown_mode(const struct mount_group *g, uint32_t stored)
{
	return stored | mount_group_granted(g, stored) |
	       (g->is_set && mount_group_is_dir(stored) ? SET_GID : 0);
}

uint32_t mount_group_mode_to_store(const struct mount_group *g,
				   uint32_t stored_mode, uint32_t stored_gid,
				   uint32_t wanted)
{
	const uint32_t added =
		mount_group_granted(g, stored_mode) & ~stored_mode;
	const uint32_t new_for_others = wanted & ~stored_mode & OTHERS_BITS;

	if (g->is_set && !(stored_mode & SET_GID) &&
	    (mount_group_is_dir(stored_mode) || stored_gid != g->gid))
		wanted &= ~SET_GID;
	if ((wanted & added) != added)
		return wanted;
	return wanted & ~(added & ~(new_for_others * 0110));
}

/* ---- ACLs ---- */

/* The offset of the permissions of the entry with this tag, or 0. */
static size_t mount_group_acl_find(const unsigned char *acl, size_t len,
				   unsigned tag)
{
	for (size_t at = ACL_HEAD_BYTES; at + ACL_ENTRY_BYTES <= len;
	     at += ACL_ENTRY_BYTES)
		if (acl[at] == tag)
			return at + ACL_PERMISSIONS;
	return 0;
}

void mount_group_show_acl(const struct mount_group *g, uint32_t stored_mode,
			  void *acl, size_t len)
{
	const uint32_t granted = mount_group_granted(g, stored_mode);
	unsigned char *bytes = acl;

	acl_set_mode(bytes, len, acl_mode(bytes, len) | granted);
	bytes[mount_group_acl_find(bytes, len, ACL_GROUP_OBJ)] |=
		granted >> 3 & 7;
}

/* Returns `mode` with the owning group's permissions in place of the mask. */
static uint32_t mount_group_unmasked(uint32_t mode, const unsigned char *acl,
				     size_t len)
{
	const size_t at = mount_group_acl_find(acl, len, ACL_GROUP_OBJ);

	return at ? (mode & ~GROUP_BITS) | (uint32_t)acl[at] << 3 : mode;
}

/* The permissions of all entries to which the mask applies. */
static unsigned mount_group_acl_class(const unsigned char *acl, size_t len)
{
	unsigned all = 0;

	for (size_t at = ACL_HEAD_BYTES; at < len; at += ACL_ENTRY_BYTES)
		if (acl[at] & (ACL_USER | ACL_GROUP_OBJ | ACL_GROUP))
			all |= acl[at + ACL_PERMISSIONS];
	return all;
}

void mount_group_acl_to_store(const struct mount_group *g, uint32_t stored_mode,
			      const void *stored, size_t stored_len,
			      void *wanted, size_t len)
{
	unsigned char *acl = wanted;
	const size_t mask_at = mount_group_acl_find(acl, len, ACL_MASK);
	const uint32_t added =
		mount_group_granted(g, stored_mode) & ~stored_mode;
	const uint32_t mode = mount_group_mode_to_store(
		g, mount_group_unmasked(stored_mode, stored, stored_len), 0,
		mount_group_unmasked(acl_mode(acl, len), acl, len));
	unsigned unused;

	acl[mount_group_acl_find(acl, len, ACL_USER_OBJ)] = mode >> 6 & 7;
	acl[mount_group_acl_find(acl, len, ACL_GROUP_OBJ)] = mode >> 3 & 7;
	if (!mask_at)
		return;
	/* The mask keeps a shown permission only if an entry needs it. */
	unused = (added >> 3 & 7) & ~mount_group_acl_class(acl, len);
	acl[mask_at] &= (unsigned char)~unused;
}
