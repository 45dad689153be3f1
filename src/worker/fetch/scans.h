/*
 * A data set that has used up its quota yields to its neighbours.
 *
 * A quota keeps a scan from taking others' room, but its misses still take
 * processors, the link and the storage's requests.  With `worker.scan-rate`
 * they are fetched at that rate, those of all such data sets together, while
 * somebody uses cached files of another quota that has room left.
 *
 * On the worker's loop.
 */
#pragma once

#include "base/rate_limiter.h"
#include "store/store.h"

/* No fetch is delayed for longer, so that no read runs into its deadline. */
#define SCANS_DELAY_MAX_MS 5000

struct fetcher;

struct scans {
	uint64_t neighbour;          /* This group was used last, */
	uint64_t until_ms;           /* and counts as present until then. */
	struct rate_limiter limiter; /* in bytes */
};

/* Somebody has opened the file, or still has it open. */
void scans_note_use(struct fetcher *fetcher, uint64_t file);
/* Returns whether the rate applies to a file with these rules now. */
bool scans_is_slowed(const struct fetcher *fetcher,
		     const struct store_rules *rules);
/* How long a fetch of `len` bytes of a file with these rules has to wait.  The
 * bytes count as fetched. */
uint64_t scans_delay_ms(struct fetcher *fetcher,
			const struct store_rules *rules, uint64_t len);
