/*
 * The memory of writers, in the mountpoint's memory file: WRITER_MEMORY bytes
 * for each, by number.  That of a writer that has ended goes back to the
 * system, but for the last few, which the next ones use.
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
	uint32_t first_free;                      /* none before it is */
};

/* 0, or -errno.  Those of a process before are claimed, then the rest swept. */
int pen_memory_init(struct pen_memory *m, int memory) MUST_CHECK;
void pen_memory_claim(struct pen_memory *m, uint32_t number);
void pen_memory_sweep(struct pen_memory *m);

/* False: all are used. */
bool pen_memory_take(struct pen_memory *m, uint32_t *number) MUST_CHECK;
void pen_memory_give(struct pen_memory *m, uint32_t number);
/* Gives all behind the first WRITER_HEAD bytes back to the system. */
void pen_memory_trim(struct pen_memory *m, uint32_t number);
void *pen_memory_at(const struct pen_memory *m, uint32_t number);
