/*
 * Extended attributes.  The master stores user.* and ACLs (xattr.c).  The
 * virtual attributes user.acached.* report the state of the cache
 * (xattr_virtual.c).  Runs on the event loop's thread.
 */
#pragma once

#include "fuse/view/request.h"

#define XATTR_VIRTUAL "user.acached."

void fs_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size);
void fs_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void fs_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		 const char *value, size_t size, int flags);
void fs_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);

/* Replies with a value or a list; the caller's buffer has `size` bytes. */
void xattr_reply(fuse_req_t req, size_t size, const void *at, size_t len);

/* The handlers for names that begin with XATTR_VIRTUAL; a `value` of NULL
 * removes. */
void xattr_virtual_get(fuse_req_t req, fuse_ino_t node, const char *name,
		       size_t size);
void xattr_virtual_set(fuse_req_t req, fuse_ino_t node, const char *name,
		       const char *value, size_t len);
