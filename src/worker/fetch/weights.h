/*
 * The weights of a model are read whole, but tensor by tensor in any order, and
 * mostly through a mapping, which waits for one range at a time.  So once a
 * file with such a name has had large reads at several places, all of its
 * blocks that belong here are fetched, side by side.  A header, a single tensor
 * or small reads do not start that.
 *
 * It stops soon after the reads do, and at the first range that fails or that
 * the store does not take.  It goes round a file once, and again only after the
 * reads have paused.
 *
 * memcpy() copies many tensors from their end.  Neither the kernel nor a stream
 * reads ahead in that direction, so that is done here.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct file;

/* What is known of the reads of one file. */
struct weights {
	uint64_t bytes; /* of large reads, since the last pause */
	/* The last one, and whether it ended where the one before began. */
	uint64_t start, end, end_ms;
	bool backwards;
	uint16_t jumps;
	/* A range has failed or was not cached, or a sweep has been all round.
	 */
	bool refused;
	struct sweep *sweep; /* NULL unless the file is being fetched whole */
};

/* Returns whether this is a large read of a file named like weights. */
bool weights_is_tensor_read(const struct file *f, size_t len);
/* Notes a read as it comes in. */
void weights_note_read(struct file *f, uint64_t offset, size_t len);
