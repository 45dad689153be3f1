/*
 * Reads of files of whose opening the kernel has said nothing.
 *
 * A read counts as an open if it is at the beginning of its file, or if none
 * has counted for ten seconds.  Then the worker is told first, for heat and for
 * a grant, a hit or miss is counted, and lists of files to prefetch move on.
 * What the page cache answers is seen by nobody.
 */
#pragma once

#include "fuse/session.h"

struct fs;

enum { UNOPENED_SLOTS = 1 << 12 };

/* The reads that have counted last, by id; all zeros at first. */
struct unopened {
	struct unopened_slot {
		uint64_t id, until_ms;
	} slots[UNOPENED_SLOTS];
};

void unopened_read(fuse_req_t req, fuse_ino_t node, size_t size, off_t off,
		   struct fuse_file_info *fi);
/* A worker has answered a read up to `end`.  That of a file's last byte counts
 * as its close. */
void unopened_read_done(struct fs *fs, uint64_t id, uint64_t end);
