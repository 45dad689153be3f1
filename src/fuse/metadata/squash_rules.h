/*
 * What the user nobody may do, who has the group of that name and no other: the
 * checks of the kernel, which makes none for root.  Pure.
 */
#pragma once

#include <linux/fuse.h>

#include "wire/messages.h"

#define NOBODY 65534

#define ACL_ACCESS  "system.posix_acl_access"
#define ACL_DEFAULT "system.posix_acl_default"

/* What the rights to an entry depend on.  A `mode` of 0: it is not there. */
struct rights {
	uint32_t mode, uid, gid;
	unsigned granted; /* to nobody: R_OK | W_OK | X_OK */
};

/* `acl`: the value of ACL_ACCESS, or empty. */
struct rights nobody_rights(const struct attr *a, schema_bytes acl);

/* A node, or a name in it. */
struct subject {
	uint64_t node;
	const char *name; /* in the request; NULL: the node itself */
};

enum { SUBJECTS_MAX = 4 };

/* The entries on which it depends whether a request of the kernel is allowed;
 * how many, which is 0 if it always is. */
unsigned nobody_subjects(const struct fuse_in_header *request,
			 struct subject out[SUBJECTS_MAX]);

/* 0, EACCES or EPERM, by the rights to those entries, in their order.  What is
 * allowed is changed as if nobody had asked for it. */
int nobody_judge(struct fuse_in_header *request, const struct rights *of);

/* If the request changes a file's bytes, it now says that the file is to lose
 * set-user-ID and set-group-ID, which the kernel spares root. */
void nobody_drops_privileges(struct fuse_in_header *request);
