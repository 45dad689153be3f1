/*
 * Read-ahead: passes reads to the classifier (core/policy/access_pattern.h),
 * and follows its advice with a stream (streams.h) or a sweep (sweep.h).  If
 * the client has sent a prediction, the advice is that prediction.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/fetches.h"
#include "worker/readahead/parts.h"
#include "worker/readahead/patterns.h"

/* What read-ahead knows about one read.  Zero it. */
struct readahead_read {
	uint64_t offset, end;
	uint64_t file_length;
	struct access_advice advice; /* `run` is 0 until it is classified */
	bool followed;               /* The advice has been acted on. */
};

/* Classifies a read, unless that has been done.  Does nothing if `f` is NULL or
 * has no info yet. */
void readahead_classify(struct file *f, struct readahead_read *read,
			uint64_t offset, size_t len, struct read_intent intent);
/* Fetches what a classified read lacks from `at` on.  The last request includes
 * the first bytes of read-ahead.  It chooses `o.exact` itself. */
void readahead_fetch(struct file *f, const struct readahead_read *read,
		     uint64_t at, struct fetch_options o);
/* Fetches ahead of a read.  Call it whenever the read has to wait, and when it
 * has been `served`.  `f` may be NULL. */
void readahead_continue(struct file *f, struct readahead_read *read,
			bool served);
/* A stream on another worker is about to reach our block at `offset`: starts
 * fetching `window` bytes there. */
void readahead_expect(struct file *f, uint64_t offset, uint64_t window);
