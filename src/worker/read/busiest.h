/*
 * Which files are opened most.
 *
 * On the worker's loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct reads;

/* The last opens. */
struct busiest {
	struct recent_open *ring; /* NULL: none yet */
	size_t next;              /* ever noted */
};

void busiest_note(struct reads *reads, uint64_t file);
void busiest_close(struct busiest *b);
