/*
 * The handlers of a mountpoint with -o writable, in the place of some of fs.h.
 * What concerns no file that is being written here they pass on to those.
 */
#pragma once

#include "fuse/metadata/change.h"

/* After fs_init() and fs_ops().  Goes on with what a process before was
 * writing. */
int writable_start(struct fs *fs, struct fuse_lowlevel_ops *ops,
		   struct err *err) MUST_CHECK;

/* For the handlers, by file. */

void entries_ops(struct fuse_lowlevel_ops *ops);
/* Answers a failed change of the name r->text in the request's directory. */
void entry_fail(struct request *r, int code);

void fs_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent,
	     const char *name);

void write_ops(struct fuse_lowlevel_ops *ops);
/* Gives r->fi a handle for writing, or the one that a process before has taken
 * for the request; false: too many are open. */
bool write_take_handle(struct request *r, struct node *n) MUST_CHECK;
/* Answers an OPEN with it, or a CREATE with its `entry`. */
void write_reply_open(struct request *r, const struct node *n,
		      const struct fuse_entry_param *entry);

void fs_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *st, int to_set,
		struct fuse_file_info *fi);
/* The request has changed the content of its file.  True: the master is told
 * first that this is set-user-ID and set-group-ID no more, and then r->ops gets
 * its answer again. */
bool setattr_drops_privileges(struct request *r);
