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

#include "fuse/nodes/open_files.h"
#include "fuse/session/session.h"

struct passthrough {
	struct open_files *open;
	struct client *client;
	int device;     /* of /dev/fuse */
	uint64_t least; /* Smaller files go without; 0: all do. */

	/* The grants of open files, by id: their space counts at the worker. */
	struct map held;

	/* Grants end with a crash of their worker or of this process.  So they
	 * are looked at in rounds, and asked for again one after the other. */
	struct timer next_round;
	uint64_t *round; /* The ids that are left; NULL between rounds. */
	size_t n_round;
	uint64_t asked; /* `ask` is for this one */
	struct client_grant_ask ask;
};

/* The fields above `held` are set.  Closes a backing file that a process before
 * had no time to note, or to close. */
void passthrough_init(struct passthrough *p);

/* An OPEN that is to be answered. */
struct passthrough_open {
	fuse_ino_t node;
	struct attr attr; /* of the version that the node stands for */
	uint64_t unique;  /* of session_unique() */
	/* It gets no backing file that other opens do not have; and with
	 * `never` it does not read from theirs. */
	bool not_first, never;
	/* Without a backing file it bypasses the page cache, if the kernel can
	 * map it all the same. */
	bool direct;
	bool pages_old; /* The open drops the pages that are there. */
};

/* Answers it, one way or the other. */
void passthrough_reply_open(struct passthrough *p, fuse_req_t req,
			    const struct passthrough_open *o);
void passthrough_release(struct passthrough *p, uint64_t id, uint64_t handle);
