/*
 * FUSE passthrough: the kernel reads and maps a worker's cached file (the
 * *backing file*) directly, with no FUSE request and no second copy in the page
 * cache.  It needs Linux 6.9 and CAP_SYS_ADMIN.
 *
 * The kernel fails an open with EIO unless all concurrent opens of a node name
 * the same backing file, or none does.  So the first open decides, and
 * open_files.h records the choice, also for the next fuse process.  If
 * passthrough is not possible, the file is read through the page cache, and a
 * metric counts the reason.
 *
 * The errors of a cache disk go straight to the program.  So each open looks
 * for signs of one, and then does without passthrough.  If that read fails too,
 * it goes to the worker, which drops the file and fetches it again.  A worker
 * also checks its disks itself, and recalls all grants of one that has failed.
 *
 * Runs on the mountpoint's event loop.
 */
#pragma once

#include "fuse/coherence/coherence.h"
#include "fuse/nodes/open_files.h"
#include "fuse/session/session.h"

struct passthrough {
	struct open_files *open;
	struct client *client;
	int device;     /* of /dev/fuse */
	uint64_t least; /* minimum file size; 0 disables passthrough */

	/* The grants of open files, by id.  Holding them makes the worker
	 * account for their space. */
	struct map held;

	/* The result of the last attempt to register a backing file. */
	enum { BACKING_DOUBTFUL, BACKING_WORKS, BACKING_FORBIDDEN } backing;

	/* A crash of the worker or of this process ends a grant.  So grants are
	 * checked periodically, and requested again one at a time. */
	struct timer next_round;
	uint64_t *round; /* The ids that are left; NULL between rounds. */
	size_t n_round;
	uint64_t asked; /* the id that `ask` is for */
	struct client_grant_ask ask;
};

/* The caller has set the fields above `held`.  Closes any backing file that the
 * previous process was killed before recording or closing. */
void passthrough_init(struct passthrough *p);

/* Whether a granted file of that length will probably get passthrough. */
bool passthrough_is_likely(const struct passthrough *p, uint64_t length);

/* Returns a reference to the grant of the node's backing file, if its disk may
 * have failed; otherwise NULL.  If it has, further opens need another node,
 * since the kernel would map that file for them. */
struct client_grant *passthrough_get_suspect(const struct passthrough *p,
					     uint64_t id);

/* An OPEN that is to be answered. */
struct passthrough_open {
	fuse_ino_t node;
	struct attr attr; /* of the version that the node stands for */
	uint64_t unique;  /* of session_unique() */
	bool o_direct;    /* The program has passed O_DIRECT. */
	struct open_mode mode;
};

/* Replies to the OPEN, with passthrough if possible. */
void passthrough_reply_open(struct passthrough *p, fuse_req_t req,
			    const struct passthrough_open *o);
void passthrough_release(struct passthrough *p, uint64_t id, uint64_t handle);
