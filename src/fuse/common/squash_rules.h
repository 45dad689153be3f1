/*
 * The permission checks for root squash: whether the user `nobody`, whose only
 * group is `nobody`, may make a FUSE request.  They repeat the kernel's checks,
 * which it skips for root.  Does no I/O.
 */
#pragma once

#include <linux/fuse.h>

#include "wire/messages.h"

#define OPEN_TO_EXECUTE 040 /* the kernel's __FMODE_EXEC */

#define NOBODY 65534

#define ACL_ACCESS  "system.posix_acl_access"
#define ACL_DEFAULT "system.posix_acl_default"

/* The access rights to an entry.  A `mode` of 0: the entry does not exist. */
struct rights {
	uint32_t mode, uid, gid;
	unsigned granted; /* to the user `nobody`: R_OK | W_OK | X_OK */
};

/* `acl`: the value of ACL_ACCESS, or empty. */
struct rights squash_rights(const struct attr *a, schema_bytes acl);

/* A node, or a name in it. */
struct subject {
	uint64_t node;
	const char *name; /* in the request; NULL: the node itself */
};

enum { SUBJECTS_MAX = 4 };

/* Finds the entries whose rights decide whether the request is allowed. Returns
 * their number, which is 0 if the request is always allowed. */
unsigned squash_subjects(const struct fuse_in_header *request,
			 struct subject out[SUBJECTS_MAX]);

/* Returns 0, EACCES or EPERM.  `of` has the rights to those entries, in the
 * same order.  An allowed request is rewritten as if it came from `nobody`. */
int squash_check(struct fuse_in_header *request, const struct rights *of);

/* For a remapped root: whether the request changes an entry, or opens one for
 * that. */
bool squash_is_change(const struct fuse_in_header *request);
/* Like squash_check(), but changes nothing and ignores new owners.  In `of`,
 * `nobody` stands for the caller. */
int squash_check_change(const struct fuse_in_header *request,
			const struct rights *of);

/* Marks a request that changes a file's content so that it clears set-user-ID
 * and set-group-ID.  The kernel does not clear them for root. */
void squash_drop_privileges(struct fuse_in_header *request);
