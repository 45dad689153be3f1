/*
 * The control file `.acached/prefetch` of a mountpoint, to which programs write
 * the paths that they are going to read.
 *
 * On a read-only file system the kernel forbids writes to regular files, but
 * allows them to named pipes, which it implements itself.  So the control file
 * is a named pipe.  Each lookup returns a different pipe from a fixed pool, so
 * each program has its own, and the reading end shows when that program closes
 * it or exits.  Writers block while the pipe is not being read.
 *
 * The reading end must be opened by path, through the mountpoint.  A thread
 * blocked in that open would keep a killed fuse process from being replaced, so
 * a child process opens the pipe and passes the descriptor back.
 *
 * `.acached` appears in no listing, and a real entry of that name takes
 * precedence.  A program that has a bind mount of a subdirectory also finds it
 * there, and its paths are then relative to that directory.
 *
 * Runs on the event loop's thread.
 */
#pragma once

#include "client/client.h"
#include "fuse/session/session.h"

struct control;

enum { CONTROL_PIPES = 64 };

/* `fd` is the non-blocking reading end of a pipe.  The owner closes it and then
 * calls control_closed().  If `new`, a program is about to open the writing
 * end. Otherwise the pipe is from before a restart, and may have no writer.
 * `dir` is the namespace path of the bind mount through which it was opened, or
 * "" for the mountpoint itself. */
typedef void (*control_fn)(void *owner, unsigned pipe, int fd, const char *dir,
			   bool new);

struct control_options {
	struct client *client;
	const char *mountpoint; /* must stay valid */
	int memory;             /* the session's memory file */
	control_fn opened;
	void *owner;
};

struct control *control_new(struct loop *loop, const struct control_options *o);
void control_closed(struct control *c, unsigned pipe);
/* Returns the pipe with this st_ino, or CONTROL_PIPES. */
unsigned control_pipe_of(uint64_t ino);
/* After a restart of the fuse process, reopens the pipes that programs may
 * still have open. */
void control_take_over(struct control *c);

/* Whether the node, or `name` in it if not NULL, is the control file or its
 * directory.  The master does not know these nodes. */
bool control_is_own_node(fuse_ino_t node, const char *name);

/* Each replies, now or later, and returns true if the request is for the
 * control file or its directory.  The reply is EAGAIN if all pipes are in use
 * or being reopened. */
bool control_lookup(struct control *c, fuse_req_t req, fuse_ino_t parent,
		    const char *name);
/* Call when the namespace has no entry of that name. */
bool control_lookup_missing(struct control *c, fuse_req_t req,
			    fuse_ino_t parent, const char *name);
bool control_getattr(fuse_req_t req, fuse_ino_t ino);
bool control_readdir(fuse_req_t req, fuse_ino_t ino);
