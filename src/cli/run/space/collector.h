/*
 * The *collector*: a thread of each job's keeper, which keeps the cached files
 * of the whole account within their limit.
 *
 * 1. The limit is half of the disk, or the largest capacity of a recent job.
 *    It is lower if worker.min-free of the bytes or inodes would not stay free.
 * 2. Idle files go when the limit is exceeded (reclaim.h), or when they expire.
 * 3. Running jobs shrink last.  While anything is idle, the worker counts it as
 *    free space (store/pool/ledger.h).  After that it keeps worker.min-free by
 *    itself, and jobs of the default size divide the half.
 *
 * Collectors never wait for each other.  They poll the free space, and survey
 * the files only if the limit may have been reached.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct collector_options {
	uint64_t min_free;
	unsigned min_free_percent;
	bool has_default_size;
};

/* Call it with the slot locked, before the roles start. */
struct collector *collector_start(const char *slot,
				  const struct collector_options *o);
/* Call it after unlocking the slot.  If the account is above its limit, it
 * first collects for up to a second. */
void collector_stop(struct collector *c);
