/*
 * Chooses the directories whose entries are forgotten next, roughly the least
 * recently used first.
 *
 * No list of all directories is kept.  A scan goes round the namespace in
 * slices, and collects a window of idle directories.  The older half of a full
 * window become candidates.  A namespace with fewer idle directories than a
 * window is sorted exactly.  A directory that was not used in this term is
 * older than all others, and ranks by the time of its listing.
 *
 * A candidate whose leases were recalled comes again once it is idle, before
 * any other.  Runs on the master's loop.
 */
#pragma once

#include "master/memory/needed.h"

struct candidates {
	const struct needed *needed;
	unsigned returns; /* how often the last candidate has come again */

	/* private */
	struct candidate *window;
	size_t n, taken;
	bool sorted;
	uint32_t place;       /* of the scan */
	bool from_start;      /* the window's scan began at place 0 */
	struct list recalled; /* the oldest first */
	uint64_t recalled_entries;
};

enum candidate_result {
	CANDIDATE_FOUND,
	CANDIDATE_SEARCHING, /* the budget is used up */
	CANDIDATE_NONE,      /* there is none until some time has passed */
};

void candidates_init(struct candidates *c, const struct needed *needed);
void candidates_close(struct candidates *c);

/* Sets *dir to the next candidate, which may have been removed meanwhile.
 * Subtracts the inodes that it examines from *budget.  While `recalled_max`
 * entries are in recalled directories, it only waits for those. */
enum candidate_result candidates_next(struct candidates *c,
				      uint64_t recalled_max, uint32_t *budget,
				      uint64_t *dir);

/* The last candidate has to wait for a recall or a census. */
void candidates_add_recalled(struct candidates *c, uint64_t dir);
