/*
 * Records recent opens, so that the `busiest` call can list the most opened
 * files.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct reads;

/* A ring buffer of the latest opens. */
struct busiest {
	struct recent_open *ring; /* NULL before the first open */
	size_t next;              /* number of opens ever recorded */
};

void busiest_note(struct reads *reads, uint64_t file);
void busiest_close(struct busiest *b);
