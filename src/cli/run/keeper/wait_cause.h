/*
 * Names the main cause of a job's wait for its data.  No I/O, and no clock.
 *
 * A cause must account for more than half of the wait.  Wrong advice is worse
 * than none, so mixed or unmeasured causes give WAIT_UNKNOWN, and so does a
 * storage that is merely slow.
 */
#pragma once

#include <stdint.h>

enum wait_cause {
	WAIT_UNKNOWN, /* or the wait was short */
	WAIT_SLOW_DISK,
	WAIT_SMALL_CACHE,
	WAIT_THROTTLING,
	WAIT_MISSING_NAMES,
	WAIT_UNFORESEEN_READS,
};

/* Times are those of an average node, and counts are sums over the nodes. */
struct wait_facts {
	uint64_t job_ms;
	uint64_t wait_ms; /* A mountpoint had an unanswered request. */
	uint64_t disk_ms; /* 0 unless disk_watch.h has blamed a disk */
	uint64_t throttled_ms;
	uint64_t storage_ms; /* A read waited for the storage. */
	uint64_t unforeseen_ms,
		unforeseen_reads; /* Nothing had fetched ahead. */
	uint64_t missing_ms, missing_names;
	uint64_t fetched_bytes;
	uint64_t refetched_bytes; /* of those, for any reason */
	uint64_t overflow_bytes;  /* of those, for lack of space */
};

enum wait_cause wait_cause_find(const struct wait_facts *f);
