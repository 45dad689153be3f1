/* Parses and updates POSIX ACLs in Linux's xattr format (core/acl.h). */

#include "core/acl.h"

#include <string.h>

#define ENTRY_BYTES 8

/* The entries of a valid ACL are sorted in this order. */
enum tag {
	TAG_OWNER = 1,
	TAG_USER = 2,
	TAG_OWNING_GROUP = 4,
	TAG_GROUP = 8,
	TAG_MASK = 16,
	TAG_OTHERS = 32,
};

#define TAGS_NAMED  (TAG_USER | TAG_GROUP)
#define TAGS_NEEDED (TAG_OWNER | TAG_OWNING_GROUP | TAG_OTHERS)

/* The offset of the permissions within an entry. */
#define PERMISSIONS 2

bool acl_is_valid(const unsigned char *acl, size_t len)
{
	unsigned seen = 0, last = 0, tag;

	if (len < ACL_HEAD_BYTES || (len - ACL_HEAD_BYTES) % ENTRY_BYTES ||
	    memcmp(acl, "\2\0\0", ACL_HEAD_BYTES) != 0)
		return false;
	for (size_t at = ACL_HEAD_BYTES; at < len; at += ENTRY_BYTES) {
		tag = acl[at];
		if (!tag || (tag & (tag - 1)) || tag > TAG_OTHERS ||
		    acl[at + 1] || acl[at + PERMISSIONS] > 7 ||
		    acl[at + PERMISSIONS + 1])
			return false;
		if (tag < last || (tag == last && !(tag & TAGS_NAMED)))
			return false;
		seen |= last = tag;
	}
	return (seen & TAGS_NEEDED) == TAGS_NEEDED &&
	       (!(seen & TAGS_NAMED) || (seen & TAG_MASK));
}

bool acl_is_extended(size_t len)
{
	return len > ACL_HEAD_BYTES + 3 * ENTRY_BYTES;
}

/* The owner's entry is first, and the entry for others is last.  The one before
 * the last is the mask, or the owning group if there is no mask. */
#define OF_OWNER       (ACL_HEAD_BYTES + PERMISSIONS)
#define OF_GROUP(len)  ((len) - (size_t)2 * ENTRY_BYTES + PERMISSIONS)
#define OF_OTHERS(len) ((len) - (size_t)ENTRY_BYTES + PERMISSIONS)

uint32_t acl_mode(const unsigned char *acl, size_t len)
{
	return (uint32_t)(acl[OF_OWNER] << 6 | acl[OF_GROUP(len)] << 3 |
			  acl[OF_OTHERS(len)]);
}

uint32_t acl_safe_mode(const unsigned char *acl, size_t len)
{
	uint32_t mode = acl_mode(acl, len), allowed;

	for (size_t at = ACL_HEAD_BYTES; at < len; at += ENTRY_BYTES) {
		allowed = acl[at + PERMISSIONS] & acl[OF_GROUP(len)];
		if (acl[at] & TAGS_NAMED)
			mode &= 0700 | allowed << 3 | allowed;
		else if (acl[at] == TAG_OWNING_GROUP)
			mode &= 0707 | allowed << 3;
	}
	return mode;
}

void acl_set_mode(unsigned char *acl, size_t len, uint32_t mode)
{
	acl[OF_OWNER] = mode >> 6 & 7;
	acl[OF_GROUP(len)] = mode >> 3 & 7;
	acl[OF_OTHERS(len)] = mode & 7;
}
