/*
 * Divides files into parts for read-ahead, and limits the parts in flight.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "core/policy/placement.h"

struct file;
struct fetcher;

/* A part is a range that crosses no boundary of a FETCH_UNIT or a block. */
uint64_t readahead_part_size(const struct file *f);
uint64_t readahead_part_end(const struct file *f, uint64_t at);
struct block_id readahead_block(const struct file *f, uint64_t at);
/* Returns the total number of bytes that read-ahead may have in flight. */
uint64_t readahead_budget(const struct fetcher *fetcher);
/* Returns whether another fetch would start at once.  A queued read-ahead would
 * delay the fetches that readers need. */
bool readahead_may_start(const struct file *f);
/* Returns the first offset from `at` on that is neither cached, in flight nor
 * in memory.  The result is at least `end` if there is none before it. */
uint64_t readahead_first_missing(const struct file *f, uint64_t at,
				 uint64_t end);
