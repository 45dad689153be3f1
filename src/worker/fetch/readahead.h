/*
 * How much to fetch for a read: of a large file that is read in order more than
 * is asked for.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/policy/placement.h"

struct file;
struct fetcher;

enum { READ_ENDS = 1 << 12 };

/* Where a read ended, and how much was read in order until there. */
struct read_end {
	uint64_t file, offset, run;
};

/* Notes a read; the bytes that were read in order just before it, 0: it is the
 * first of its kind. */
uint64_t read_follows(struct fetcher *fetcher, uint64_t file, uint64_t offset,
		      size_t len);
/* Where to stop fetching for a read that follows `run` others. */
uint64_t read_until(const struct file *f, uint64_t offset, size_t len,
		    uint64_t run);
/* These bytes are being read here: starts the units that come next, perhaps.
 * A read may be told of again; then `first` is false. */
void read_ahead(struct fetcher *fetcher, uint64_t file, uint64_t offset,
		size_t len, uint64_t run, bool first);

/* The rest is for streams.c and weights.c. */

/* A part is what lies within one unit and one block. */
uint64_t ahead_part_size(const struct file *f);
uint64_t ahead_part_end(const struct file *f, uint64_t at);
struct block_id ahead_block(const struct file *f, uint64_t at);
/* Returns the bytes that reading ahead may take in all. */
uint64_t ahead_budget(const struct fetcher *fetcher);
/* Returns whether another unit would begin at once.  One that has to wait would
 * hold up what readers ask for after it. */
bool ahead_has_room(const struct file *f);
