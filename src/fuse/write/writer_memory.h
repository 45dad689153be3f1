/*
 * Allocates the buffers of files that are being written.  They are numbered
 * slots of WRITER_MEMORY bytes in the mountpoint's memory file, so uncommitted
 * writes survive a restart of the fuse process.
 *
 * The pages of a freed slot are returned to the system, except for a few warm
 * slots that the next writers reuse.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

enum { PEN_MEMORIES = 1 << 15, PEN_MEMORIES_WARM = 8 };

struct pen_memory {
	char *bytes;
	bool used[PEN_MEMORIES];
	uint32_t warm[PEN_MEMORIES_WARM], n_warm; /* count as used */
	uint32_t first_free; /* All slots before this one are used. */
};

/* Returns 0 or -errno.  At startup, claim each slot that the previous process
 * was using, then sweep to release the pages of all others. */
int pen_memory_init(struct pen_memory *m, int memory) MUST_CHECK;
void pen_memory_claim(struct pen_memory *m, uint32_t number);
void pen_memory_sweep(struct pen_memory *m);

/* Returns false if all slots are in use. */
bool pen_memory_take(struct pen_memory *m, uint32_t *number) MUST_CHECK;
void pen_memory_give(struct pen_memory *m, uint32_t number);
/* Releases the slot's pages after the first WRITER_HEAD bytes. */
void pen_memory_trim(struct pen_memory *m, uint32_t number);
void *pen_memory_at(const struct pen_memory *m, uint32_t number);
