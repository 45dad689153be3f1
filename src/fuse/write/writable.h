/*
 * The FUSE handlers of a mountpoint with -o writable.  They replace some of the
 * read-only handlers of fs.c, and delegate to those for files that are not
 * being written on this mountpoint.
 */
#pragma once

#include "fuse/write/change.h"
#include "fuse/write/writes.h"

/* Call after fs_init() and fs_ops().  Installs the handlers, and resumes the
 * writes of the previous process. */
int writable_start(struct fs_writes *writes, struct fuse_lowlevel_ops *ops,
		   struct err *err) MUST_CHECK;

/* Shared between the handlers, grouped by source file. */

void write_ops(struct fuse_lowlevel_ops *ops);
/* Sets r->fi.fh to a new file handle for writing, or to the one that an earlier
 * process allocated for this request.  False: too many files are open. */
bool write_take_file_handle(struct request *r, struct node *n) MUST_CHECK;
/* Replies with that handle: to a CREATE if `entry` is given, else to
 * an OPEN. */
void write_reply_open(struct request *r, const struct node *n,
		      const struct fuse_entry_param *entry);

/* Logs once that a program has chosen a mode or time.  `acached run` then warns
 * if the storage does not keep those. */
void fs_note_own_attrs(fuse_ino_t ino);
void fs_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *st, int to_set,
		struct fuse_file_info *fi);
/* Call when a request changes a file's content.  Returns true if the file must
 * lose its set-user-ID or set-group-ID bit: a call to the master has then been
 * started, and r->ops->answer runs again when it completes. */
bool setattr_drops_privileges(struct request *r);

/* Applies client_hurry() to the awaited_call of `waiter`.  Without one, applies
 * writer_hurry() to the writer of the node's file, if it has one. */
void writable_hurry(const struct fs_writes *writes, fuse_ino_t node,
		    const void *waiter);
