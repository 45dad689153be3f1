/*
 * What the permissions and the ACL of an entry grant to somebody, as Linux
 * decides it for who has no privileges.  Pure.
 */
#pragma once

#include "wire/messages.h"

struct access_who {
	uint32_t uid, gid;
	const uint32_t *groups; /* further ones */
	size_t n_groups;
};

/* `acl`: the value of "system.posix_acl_access", or empty.  `wanted`: R_OK |
 * W_OK | X_OK, all of which one entry of the list has to grant. */
bool access_is_granted(const struct access_who *who, const struct attr *a,
		       schema_bytes acl, unsigned wanted);
