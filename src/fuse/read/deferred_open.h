/*
 * Files that are open without their worker knowing.  It is told before their
 * first read, for heat and for a grant, and then a hit or miss is counted.
 *
 * With -o dataset that is every file, since the kernel says nothing of opens.
 * A read counts as one if it is at the beginning of its file, or if none has
 * counted for ten seconds; lists of files to prefetch move on with it.  What
 * the page cache answers is seen by nobody.
 *
 * Else it is a small file that was cached whole at its last open and that has
 * no grant, as on another host: the page cache may have it.  If it is closed
 * without a read, its worker hears of that within a second.
 */
#pragma once

#include "client/client.h"
#include "fuse/session/session.h"

struct fs;

enum { UNOPENED_SLOTS = 1 << 12, UNOPENED_UNTOLD = 1 << 10 };

/* All zeros at first. */
struct unopened {
	/* By id: the reads that have counted last, or the deferred opens. */
	struct unopened_slot {
		uint64_t id, until_ms;
	} slots[UNOPENED_SLOTS];

	struct client_file untold[UNOPENED_UNTOLD];
	size_t n_untold;
	struct timer tell; /* runs while there are any */
};

/* Counts an open that a worker has answered, or a grant. */
void unopened_count(struct fs *fs, uint64_t id, bool cached);
/* Whether an OPEN may be answered without asking; then it counts as that. */
bool unopened_defer(struct fs *fs, uint64_t id);
void unopened_release(struct fs *fs, uint64_t id);

/* The handler of READ, which goes on with fs_read(). */
void unopened_read(fuse_req_t req, fuse_ino_t node, size_t size, off_t off,
		   struct fuse_file_info *fi);
/* A worker has answered a read up to `end`.  With -o dataset that of a file's
 * last byte counts as its close. */
void unopened_read_done(struct fs *fs, uint64_t id, uint64_t end);
