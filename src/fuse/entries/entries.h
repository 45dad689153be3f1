/*
 * The handlers that create, link, rename and remove names on a writable
 * mountpoint.  They keep no state beyond their requests.
 */
#pragma once

#include "fuse/write/change.h"

void entries_ops(struct fuse_lowlevel_ops *ops);
/* Replaces request_start() for the creation of a name, which must follow the
 * commit of unmapped files (write/mappings.h). */
void entry_start(struct request *r);
/* Answers a request that has made the hard or symbolic link `id`, which has the
 * attributes `a`.  It may first wait for the storage (write/warned.h). */
void entry_reply_link(struct request *r, const struct attr *a, uint64_t id);
/* Answers a failed change of the name r->text in the request's directory. */
void entry_fail(struct request *r, int code);

void fs_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent,
	     const char *name);
