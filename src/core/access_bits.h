/*
 * Decides whether the mode bits and the POSIX ACL of a file or directory allow
 * an access, as Linux does for an unprivileged user.  Does no I/O.
 */
#pragma once

#include "core/mount_group.h"
#include "wire/messages.h"

struct access_user {
	uint32_t uid, gid;
	const uint32_t *groups; /* supplementary groups */
	size_t n_groups;
	struct mount_group mount_group; /* of the mountpoint that it uses */
};

/* Whether `gid` is the primary group or a supplementary one. */
bool access_is_member(const struct access_user *who, uint32_t gid);

/* `acl` is the value of the xattr "system.posix_acl_access", or empty.
 * `wanted` is a combination of R_OK, W_OK and X_OK.  A single ACL entry must
 * grant all of the wanted bits. */
bool access_is_granted(const struct access_user *who, const struct attr *a,
		       schema_bytes acl, unsigned wanted);
