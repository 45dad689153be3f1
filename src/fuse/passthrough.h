/*
 * Passthrough: the kernel reads and maps a granted file by itself, with no
 * up-call and no second copy in the page cache (Linux 6.9, and CAP_SYS_ADMIN).
 *
 * The kernel fails an open with EIO unless all opens of a node that overlap
 * name the same backing file, or none does.  So the first open decides, and
 * open_files.h remembers it for the next process too.  Whatever stands in the
 * way, the file is read through the page cache, and a metric says why.
 *
 * On the loop of the mountpoint.
 */
#pragma once

#include "fuse/open_files.h"
#include "fuse/session.h"

struct passthrough {
	struct open_files *open;
	struct client *client;
	int device;     /* of /dev/fuse */
	uint64_t least; /* Smaller files go without; 0: all do. */

	/* The grants of open files, by id: their space counts at the worker. */
	struct map held;
};

/* The fields above `held` are set.  Closes a backing file that a process before
 * had no time to note. */
void passthrough_init(struct passthrough *p);

/* Answers an OPEN with these `flags` of open(2), one way or the other. */
void passthrough_reply_open(struct passthrough *p, fuse_req_t req,
			    const struct attr *a, int flags);
void passthrough_release(struct passthrough *p, uint64_t id, uint64_t handle);
