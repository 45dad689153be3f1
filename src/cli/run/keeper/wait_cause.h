/*
 * Names the main cause of a job's wait for its data.  No I/O, and no clock.
 *
 * A cause must account for more than half of the wait.  Wrong advice is worse
 * than none, so mixed or unmeasured causes give WAIT_UNKNOWN, and so does a
 * storage that merely has a high latency.
 */
#pragma once

#include <stdint.h>

enum wait_cause {
	WAIT_UNKNOWN, /* or the wait was short */
	WAIT_SLOW_DISK,
	WAIT_SMALL_CACHE,
	WAIT_THROTTLING,
	WAIT_OUTAGE,
	WAIT_SLOW_LINK,
	WAIT_WRITE_THROUGH,
	WAIT_WRITE_SPACE,
	WAIT_SMALL_WRITES,
	WAIT_LARGE_WRITES,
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
	/* The storage failed these requests.  The job need not have waited for
	 * the lookups and uploads. */
	uint64_t read_outage_ms, lookup_outage_ms, upload_outage_ms;
	uint64_t transfer_ms;  /* of storage_ms: not due to latency */
	uint64_t bytes_per_ms; /* of a node, while it was fetching */
	uint64_t latency_ms;   /* of the quickest lookup or listing */
	/* Requests that change, close or sync files, and their data. */
	uint64_t changes_ms, changes, changed_bytes;
	uint64_t write_through_ms, space_ms; /* Changes waited for uploads. */
};

/* The part of the wait that was due to failures or silence of the storage. */
uint64_t wait_cause_outage_ms(const struct wait_facts *f);
enum wait_cause wait_cause_find(const struct wait_facts *f);
