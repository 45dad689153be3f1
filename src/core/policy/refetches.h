/*
 * Estimates how many fetched pages had been fetched before, in 1 MiB of memory.
 * That tells a data set that does not fit from its first epoch.
 *
 * A sample of the pages is remembered, chosen by their hashes.  It has all
 * pages at first, and its rate is halved whenever it is full.
 *
 * Pure; not thread-safe.
 */
#pragma once

#include "base/map.h"

#define REFETCHES_SAMPLE_MAX 30000
/* The sample starts anew after this time, or its rate would fall for ever. */
#define REFETCHES_RESTART_MS (UINT64_C(7) * 24 * 3600 * 1000)

/* All zeros is empty. */
struct refetches {
	struct map sample;
	uint64_t mask; /* A page is sampled if its hash has none of these bits.
			*/
	uint64_t began_ms;
};

/* Records a fetch, and returns the number of repeated fetches that it stands
 * for. */
uint64_t refetches_note(struct refetches *r, uint64_t file, uint64_t page,
			uint64_t now_ms);
/* Leaves an empty sample. */
void refetches_close(struct refetches *r);
