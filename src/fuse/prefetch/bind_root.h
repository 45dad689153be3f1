/*
 * Finds out whether the thread that makes a FUSE request sees a directory as
 * the root of a bind mount, as a container does whose volume is one directory
 * of the mountpoint.
 *
 * Runs on the event loop's thread, and reads /proc on a thread of its own.
 */
#pragma once

#include "client/client.h"
#include "fuse/session/session.h"

struct bind_roots {
	struct loop *loop;
	struct client *client;
	const char *mountpoint;
	/* Must answer `req`.  `path` is the directory's path in the namespace,
	 * or NULL if it is no such root or that cannot be found out. */
	void (*found)(struct bind_roots *b, fuse_req_t req, const char *path);

	struct workpool *pool; /* private; NULL until it is needed */
};

/* Calls b->found() later, unless the request is interrupted first. */
void bind_root_find(struct bind_roots *b, fuse_req_t req, uint64_t dir);
