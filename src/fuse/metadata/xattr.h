/*
 * Extended attributes: user.* and ACLs, which the master keeps (xattr.c), and
 * user.acached.*, which tell of the cache (xattr_virtual.c).  On the loop's
 * thread.
 */
#pragma once

#include "fuse/request.h"

#define XATTR_OWN "user.acached."

/* NULL: it has none of that name. */
const struct xattr *xattr_find(const struct xattrs_reply *all,
			       const char *name);

/* Answers with a value or a list, to who has room for `size` bytes. */
void xattr_reply(fuse_req_t req, size_t size, const void *at, size_t len);

/* The handlers for names that begin with XATTR_OWN; a `value` of NULL removes.
 */
void xattr_own_get(fuse_req_t req, fuse_ino_t node, const char *name,
		   size_t size);
void xattr_own_set(fuse_req_t req, fuse_ino_t node, const char *name,
		   const char *value, size_t len);
