/*
 * Read-ahead: decides how much to fetch for a read.  When a large file is read
 * sequentially, more is fetched than was requested.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/policy/placement.h"

struct file;
struct fetcher;

enum { READ_ENDS = 1 << 12 };

/* Where a read ended, and how many bytes were read sequentially up to there. */
struct read_end {
	uint64_t file, offset, run;
};

/* Records a read.  Returns the number of bytes that were read sequentially just
 * before it, or 0 if it continues no earlier read. */
uint64_t readahead_note_read(struct fetcher *fetcher, uint64_t file,
			     uint64_t offset, size_t len);
/* Returns the offset up to which to fetch for a read that follows `run`
 * sequential bytes. */
uint64_t readahead_end(const struct file *f, uint64_t offset, size_t len,
		       uint64_t run);
/* Reports a read in progress, and may start fetching the ranges after it.  The
 * same read may be reported again, with `first` false. */
void readahead_continue(struct fetcher *fetcher, uint64_t file, uint64_t offset,
			size_t len, uint64_t run, bool first);

/* The rest is for streams.c and weights.c. */

/* A part is a range that crosses no boundary of a FETCH_UNIT or a block. */
uint64_t readahead_part_size(const struct file *f);
uint64_t readahead_part_end(const struct file *f, uint64_t at);
struct block_id readahead_block(const struct file *f, uint64_t at);
/* Returns the total number of bytes that read-ahead may use. */
uint64_t readahead_budget(const struct fetcher *fetcher);
/* Returns whether another fetch would start at once.  A queued read-ahead would
 * delay the fetches that readers need. */
bool readahead_may_start(const struct file *f);
