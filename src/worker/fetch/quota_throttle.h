/*
 * Slows the fetches of a data set that has used up its quota, in favour of
 * other data sets.
 *
 * A quota keeps a large scan from evicting other files, but its misses still
 * use CPU, network and storage requests.  With `worker.scan-rate`, the misses
 * of all such data sets together are limited to that rate.  The limit applies
 * only while a client uses cached files under another quota that is not full.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/rate_limiter.h"
#include "store/store.h"

/* Maximum delay of a fetch, so that reads do not time out. */
#define SCANS_DELAY_MAX_MS 5000

struct fetcher;

struct scans {
	/* The quota group with free space that was used last. */
	uint64_t neighbour;
	uint64_t until_ms;           /* It counts as active until then. */
	struct rate_limiter limiter; /* in bytes */
};

/* A client has opened the file, or reports it as still open. */
void scans_note_use(struct fetcher *fetcher, uint64_t file);
/* Returns whether the limit currently applies to files with this policy. */
bool scans_is_slowed(const struct fetcher *fetcher,
		     const struct store_rules *rules);
/* Returns the delay for a fetch of `len` bytes under this policy, and charges
 * the bytes to the limiter. */
uint64_t scans_delay_ms(struct fetcher *fetcher,
			const struct store_rules *rules, uint64_t len);
