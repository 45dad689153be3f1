/*
 * The control file of a mountpoint, `.acached/prefetch`: what programs write to
 * it comes out of a pipe here.
 *
 * The kernel lets nobody write to a file of a read-only file system, but to a
 * named pipe, which it serves by itself.  So the control file is one.  Each
 * time its name is looked up it is another, of PIPES: each program that opens
 * it has one for itself, whose end here says when it closes it, or is gone.
 * Writers wait while nobody reads.
 *
 * The reading end has to be opened by path, through the mountpoint.  A thread
 * of this process that waited there would keep it from being replaced when it
 * is killed, so a child does it and sends the descriptor.
 *
 * `.acached` is in no listing, and where the data has something of that name it
 * is what everybody sees.  On the loop's thread.
 */
#pragma once

#include <stdbool.h>

#include "fuse/session/session.h"

struct control;

/* `fd` is the reading end of a pipe, which does not block; the owner closes it
 * before control_closed().  A program is about to open the other end if it is
 * `new`; else one may have it open, or nobody ever will. */
typedef void (*control_fn)(void *owner, unsigned pipe, int fd, bool new);

/* `mountpoint` must stay. */
struct control *control_new(struct loop *loop, const char *mountpoint,
			    control_fn opened, void *owner);
void control_closed(struct control *c, unsigned pipe);
/* Another process served the mountpoint before: what programs have open goes on
 * here. */
void control_take_over(struct control *c);

/* Whether the node, or the name in it unless that is NULL, leads to the control
 * file or is it: the master knows nothing of these. */
bool control_is_for_all(fuse_ino_t node, const char *name);

/* Each answers requests that are about the control file, else it is false.
 * EAGAIN: all pipes are in use, or just being taken over. */
bool control_lookup(struct control *c, fuse_req_t req, fuse_ino_t parent,
		    const char *name);
/* There is no such name in the data. */
bool control_lookup_missing(struct control *c, fuse_req_t req,
			    fuse_ino_t parent, const char *name);
bool control_getattr(fuse_req_t req, fuse_ino_t ino);
bool control_readdir(fuse_req_t req, fuse_ino_t ino);
