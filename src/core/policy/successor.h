/*
 * Keeps a job from displacing the idle files that it is about to read.
 *
 * An account's idle files go in the order of their last use, which is the same
 * for all files of an ended job.  A job that keeps finding the files of such a
 * *predecessor* is its *successor*.  Those files then count as in use, so all
 * other idle files go first.  If there are none, the successor leaves its
 * misses uncached, as the predecessor did.  It refuses no more bytes than that
 * job, so new files replace a data set that has fitted the cache.
 *
 * A file that is found gets a new time.  So the next job is no successor of the
 * files that were left unread, and displaces them.
 *
 * Pure.  A zeroed struct is ready for use.  Times are in milliseconds.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct successor {
	uint64_t predecessor_ms; /* when that job has ended, or 0 */
	uint64_t allowance;      /* the bytes that the job may refuse in all */
	uint64_t credit; /* the missed bytes that its finds still outweigh */
};

/* `allowance` is 0 while a miss would displace none of the predecessor's files.
 */
void successor_advise(struct successor *s, uint64_t predecessor_ms,
		      uint64_t allowance);
/* The job has found a file of another job, with that last use. */
void successor_note_find(struct successor *s, uint64_t bytes, uint64_t used_ms);
/* The job has fetched `bytes` of a file that no job has. */
void successor_note_miss(struct successor *s, uint64_t bytes,
			 uint64_t file_size, uint64_t capacity);

static inline bool successor_is_finding(const struct successor *s)
{
	return s->credit > 0;
}

/* Whether to leave that miss uncached.  `refused` is the job's total so far. */
static inline bool successor_refuses(const struct successor *s,
				     uint64_t refused)
{
	return successor_is_finding(s) && refused < s->allowance;
}
