/*
 * Decides when an open asks the worker on this host to fetch an uncached file
 * before it replies.  The file is then read with passthrough, which saves a
 * READ, a call, two copies of its bytes and a second set of cached pages.
 *
 * Such an open takes as long as the read would.  That would serialize a program
 * that opens many files and reads them in parallel, and it would fetch files
 * that are never read.  So it applies only while the mountpoint reads many
 * uncached files, and only to a thread that opens, reads and closes one file at
 * a time.  Reads with passthrough are invisible, so each observed read allows
 * only a limited number of fetches.
 *
 * Runs on the mountpoint's event loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fuse/nodes/open_files.h"

enum {
	FETCHING_OPEN_AFTER = 64,  /* reads of uncached files without a pause */
	FETCHING_OPEN_CREDIT = 31, /* fetches for each observed read */
	FETCHING_OPEN_SLOTS = 1 << 10,
};

/* Initialize it to zeros. */
struct fetching_opens {
	unsigned reads; /* since the last pause, up to FETCHING_OPEN_AFTER */
	uint64_t active_ms;
	/* Hashed by thread id. */
	struct opening_thread {
		int tid;
		unsigned credit;
		uint64_t node; /* that it opened last */
	} threads[FETCHING_OPEN_SLOTS];
};

/* Call for every OPEN.  `tid` is 0 for a thread in a foreign PID namespace. */
void fetching_open_note_open(struct fetching_opens *f,
			     const struct open_files *open, int tid,
			     uint64_t node);
/* Call for the first READ of a file that a fetching open could have served. */
void fetching_open_note_read(struct fetching_opens *f, int tid, uint64_t node,
			     uint64_t now_ms);
/* Whether the thread's present open should ask for the fetch. */
bool fetching_open_wanted(struct fetching_opens *f, int tid, uint64_t now_ms);
/* Call if that open did not find the file cached. */
void fetching_open_note_miss(struct fetching_opens *f, int tid,
			     uint64_t now_ms);
