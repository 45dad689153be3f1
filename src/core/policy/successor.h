/*
 * Keeps a job from displacing the idle files that it is about to read.
 *
 * An account's idle files go in the order of their last use, which is the same
 * for all files of an ended job.  That job is the *predecessor* if its files
 * are the next to go, and it has read more than the cache holds.  A job that
 * keeps finding those files between its misses reads the same data set, so it
 * leaves the misses uncached, as the predecessor did.
 *
 * It refuses at most as many bytes as the predecessor had no room for.  Further
 * misses are new data, a further epoch, or files that later jobs have
 * displaced.  All of those may fit, and be read again.
 *
 * The order of removal never changes.  A run of misses ends the refusals, and
 * finds without a miss between them, as of a shared model, do not add up.  So a
 * new data set displaces an idle one.
 *
 * A file that is found gets a new time.  So the next job is no successor of the
 * files that were left unread, and displaces them.
 *
 * Pure.  A zeroed struct is ready for use.  Times are in milliseconds.
 */
#pragma once

#include <stdint.h>

/* A job refuses at most this part of its capacity after its last find. */
#define SUCCESSOR_RUN_PART 32

struct successor {
	uint64_t predecessor_ms; /* when that job has ended, or 0 */
	uint64_t overflow;       /* the bytes that it had no room for */
	uint64_t refused;        /* by this job, in all */
	uint64_t credit;         /* what it may refuse without another find */
	bool has_missed;         /* since the last find */
};

void successor_advise(struct successor *s, uint64_t predecessor_ms,
		      uint64_t overflow);
/* The job has found a file of another job, with that last use. */
void successor_note_find(struct successor *s, uint64_t bytes, uint64_t used_ms,
			 uint64_t capacity);
/* The job has fetched `bytes` of a file that no job has.  `rest` counts from
 * their start to the file's end.  Returns whether to leave them uncached. */
bool successor_note_miss(struct successor *s, uint64_t bytes, uint64_t rest);
/* The same for a preload or a load.  They fetch in bursts, which would end the
 * refusals, so they take no credit. */
void successor_note_prefetch(struct successor *s);

static inline bool successor_is_refusing(const struct successor *s)
{
	return s->credit > 0;
}
