/*
 * Read-ahead for files of model weights.
 *
 * Such a file is read completely, but tensor by tensor in any order, and mostly
 * through mmap(), which waits for one range at a time.  So once a file with a
 * typical name has had large reads at several offsets, a "sweep" fetches in
 * parallel all of its blocks that hashing assigns to this worker.  Reading a
 * header, a single tensor or small pieces does not start one.
 *
 * A sweep stops soon after the reads do, and at the first range that fails or
 * is not cached.  It covers the file once, and repeats only after a pause in
 * the reads.
 *
 * memcpy() often copies a mapped tensor from its end to its start.  Neither the
 * kernel nor the sequential read-ahead (streams.h) works in that direction, so
 * this module also reads ahead backwards.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct file;

/* The observed access pattern of one file. */
struct weights {
	uint64_t bytes; /* of large reads since the last pause */
	/* The last read, and whether it ended where the previous one began. */
	uint64_t start, end, end_ms;
	bool backwards;
	uint16_t jumps;
	/* No new sweep: a range has failed or was not cached, or a sweep has
	 * finished. */
	bool refused;
	struct weights_sweep *sweep; /* the running sweep, or NULL */
};

/* Returns whether this is a large read of a file whose name suggests
 * weights. */
bool weights_is_tensor_read(const struct file *f, size_t len);
/* Records a read when it arrives. */
void weights_note_read(struct file *f, uint64_t offset, size_t len);
