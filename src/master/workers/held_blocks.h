/*
 * Records which blocks of its partly cached files each worker has entirely,
 * according to its block reports.
 *
 * Only files of several blocks appear here, so the table has at most about one
 * entry for each block that the workers have space for.  Runs on the master's
 * loop.
 */
#pragma once

#include "core/policy/placement.h"
#include "master/workers/holders.h"
#include "wire/messages.h"

/* All zeros is empty. */
struct held_blocks {
	struct map workers; /* by id */
	uint64_t epoch;     /* of the set by which they are marked live */
};

void held_blocks_close(struct held_blocks *h);
/* Call after the report has been applied to `holders`. */
void held_blocks_apply(struct held_blocks *h, const struct holders *holders,
		       const struct holds_request *report);
void held_blocks_remove_worker(struct held_blocks *h, uint32_t worker);

/* The whole blocks that a worker has reported for a partly cached file.  They
 * are valid until its next report. */
schema_u32_array held_blocks_of(const struct held_blocks *h, uint64_t file,
				uint32_t worker);

struct held_file_size {
	uint64_t id, length, block_size;
};

/* Returns how many bytes of the file are in blocks that some worker of `live`
 * has entirely.  The time is linear in the file's holders and their blocks. */
uint64_t held_blocks_bytes(struct held_blocks *h, const struct holders *holders,
			   const struct worker_set *live,
			   struct held_file_size file);
