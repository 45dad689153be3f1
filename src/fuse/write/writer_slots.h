/*
 * Allocates the buffers of files that are being written.  They are numbered
 * slots of WRITER_MEMORY bytes in the mountpoint's memory file, so uncommitted
 * writes survive a restart of the fuse process.
 *
 * The pages of a freed slot are returned to the system, except for some warm
 * slots that the next writers reuse.  There are a few of those, or with
 * `for_batches` enough for a batch of small files (deferred.h).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

enum { WRITER_SLOTS = 1 << 15, WRITER_SLOTS_WARM = 256 };

struct writer_slots {
	char *bytes;
	uint32_t n; /* WRITER_SLOTS, or fewer under runtime/system/rlimits.h */
	bool has_run_out;
	bool used[WRITER_SLOTS];
	uint32_t warm[WRITER_SLOTS_WARM], n_warm; /* count as used */
	uint32_t warm_max;
	uint32_t touched[WRITER_SLOTS]; /* estimated bytes that have pages */
	uint64_t warm_bytes;            /* their sum over the warm slots */
	uint32_t first_free; /* All slots before this one are used. */
};

/* Returns 0 or -errno.  At startup, claim each slot that the previous process
 * was using, then sweep to release the pages of all others. */
int writer_slots_init(struct writer_slots *m, int memory,
		      bool for_batches) MUST_CHECK;
void writer_slots_claim(struct writer_slots *m, uint32_t number);
void writer_slots_sweep(struct writer_slots *m);

/* Returns false if all slots are in use. */
bool writer_slots_alloc(struct writer_slots *m, uint32_t *number) MUST_CHECK;
/* `written`: the bytes written since the slot was allocated or trimmed. */
void writer_slots_free(struct writer_slots *m, uint32_t number,
		       uint64_t written);
/* Releases the slot's pages after the first WRITER_HEAD bytes. */
void writer_slots_trim(struct writer_slots *m, uint32_t number);
void *writer_slots_at(const struct writer_slots *m, uint32_t number);
