/*
 * Has workers fetch the shards of a model ahead of a program that loads it.
 * core/policy/model_loads.h decides.  That happens here because a worker knows
 * no processes, and sees no reads of a file once it has granted it.
 *
 * The next shard is looked for only among the cached names.  A lookup could
 * record as missing a file that is about to be written.
 *
 * Runs on the first loop.
 */
#pragma once

#include "fuse/read/reads.h"

struct models *models_new(struct fs_reads *reads);

/* Call when weights are opened. */
void models_note_open(struct models *m, fuse_req_t req,
		      const struct attr *file);
/* Call for each READ of a large file. */
void models_note_read(struct models *m, fuse_req_t req, uint64_t id,
		      uint64_t from, uint64_t to);
