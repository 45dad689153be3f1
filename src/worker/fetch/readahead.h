/*
 * Read-ahead: passes reads to the classifier (core/policy/access_pattern.h),
 * and follows its advice with a stream (streams.h) or a sweep (sweep.h).  If
 * the client has sent a prediction, the advice is that prediction.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"
#include "core/policy/access_pattern.h"
#include "core/policy/placement.h"

struct file;
struct fetcher;

/* The access patterns of the large files that were read last. */
struct readahead {
	struct map patterns; /* by file id */
	struct list by_age;  /* the same, least recently read first */
	struct map families; /* by a hash of directory and suffix */
};

/* What read-ahead knows about one read.  Zero it. */
struct readahead_read {
	uint64_t offset, end;
	uint64_t file_length;
	struct access_advice advice; /* `run` is 0 until it is classified */
	bool followed;               /* The advice has been acted on. */
};

void readahead_init(struct fetcher *fetcher);
/* Frees all patterns. */
void readahead_forget(struct fetcher *fetcher);
void readahead_close(struct fetcher *fetcher);

/* Classifies a read, unless that has been done.  Does nothing if `f` is NULL or
 * has no info yet. */
void readahead_classify(struct file *f, struct readahead_read *read,
			uint64_t offset, size_t len, struct read_intent intent);
/* Returns the first offset from `at` on that is neither cached, in flight nor
 * in memory.  The result is at least `end` if there is none before it. */
uint64_t readahead_first_missing(const struct file *f, uint64_t at,
				 uint64_t end);
/* Fetches what a classified read lacks from `at` on.  The last request includes
 * the first bytes of read-ahead.  `instead_of` is as in read_request. */
void readahead_fetch(struct file *f, const struct readahead_read *read,
		     uint64_t at, uint32_t instead_of);
/* Fetches ahead of a read.  Call it whenever the read has to wait, and when it
 * has been `served`.  `f` may be NULL. */
void readahead_continue(struct file *f, struct readahead_read *read,
			bool served);
/* A stream on another worker is about to reach our block at `offset`: starts
 * fetching `window` bytes there. */
void readahead_expect(struct file *f, uint64_t offset, uint64_t window);

/* The rest is for streams.c and sweep.c. */

/* Reports that bytes fetched for a run were discarded unread. */
void readahead_note_loss(const struct file *f, uint64_t run);
/* Returns where the files that are read like `f` keep the lead for their next
 * stream, or NULL if `f` has no pattern. */
uint64_t *readahead_family_lead(const struct file *f);
/* A part is a range that crosses no boundary of a FETCH_UNIT or a block. */
uint64_t readahead_part_size(const struct file *f);
uint64_t readahead_part_end(const struct file *f, uint64_t at);
struct block_id readahead_block(const struct file *f, uint64_t at);
/* Returns the total number of bytes that read-ahead may have in flight. */
uint64_t readahead_budget(const struct fetcher *fetcher);
/* Returns whether another fetch would start at once.  A queued read-ahead would
 * delay the fetches that readers need. */
bool readahead_may_start(const struct file *f);
