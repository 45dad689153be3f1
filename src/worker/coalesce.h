/*
 * A worker that only loads, on a host without processor time to spare, takes
 * the storage's answers in batches.
 *
 * Waking up for each small file costs a quarter of what loading it costs.  So
 * the loop sleeps for a small part of the time that a file takes anyway
 * (loop_coalesce()), until somebody reads, few files are under way, or the host
 * has idle time again.  On the worker's loop.
 */
#pragma once

#include "runtime/cpu_times.h"
#include "runtime/loop.h"

struct worker;

struct coalesce {
	struct timer sample;  /* It runs while files are being loaded. */
	struct cpu_times cpu; /* These were the host's when it was started. */
	unsigned loaded;      /* So many files have ended since. */
};

void coalesce_open(struct worker *w);
/* The load of a file has ended, and w->load.calls counts the others. */
void coalesce_loaded(struct worker *w);
/* Somebody reads, or nothing is being loaded. */
void coalesce_stop(struct worker *w);
