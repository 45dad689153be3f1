/*
 * The bits of attr.flags that concern ACLs.
 *
 * If the namespace has an entry's ACL, attr.mode holds its mask.  If only the
 * storage has it, attr.mode is already limited (base/acl_limits.h).
 */
#pragma once

#include <stdint.h>

enum {
	/* The storage has an ACL for this file, or a default ACL for this
	 * directory. */
	ATTR_STORED_ACL = 1 << 3,
	/* Three bits each: the rights in attr.mode that the ACL does not give
	 * to all of the group, and to all others. */
	ATTR_GROUP_EXCESS_SHIFT = 4,
	ATTR_OTHERS_EXCESS_SHIFT = 15,
};

static inline uint32_t flags_of_excess(uint32_t rights)
{
	return (rights >> 3 & 7) << ATTR_GROUP_EXCESS_SHIFT |
	       (rights & 7) << ATTR_OTHERS_EXCESS_SHIFT;
}

/* Returns the mode to use wherever the entry's ACL is not enforced. */
static inline uint32_t mode_without_acl(uint32_t mode, uint32_t flags)
{
	return mode & ~((flags >> ATTR_GROUP_EXCESS_SHIFT & 7) << 3 |
			(flags >> ATTR_OTHERS_EXCESS_SHIFT & 7));
}
