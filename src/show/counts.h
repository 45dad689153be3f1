/* Extracts read, cache and storage statistics from the metrics of processes and
 * sums them, for `admin top`, `acached status` and the web UI. */

#pragma once

#include "show/json.h"

/* The metrics that are extracted.  Those before SAMPLE_COUNTERS are counters;
 * the others are gauges. */
enum sample_number {
	READS_LOCAL,
	READS_PEER,
	READS_UFS,
	BYTES_LOCAL,
	BYTES_PEER,
	BYTES_UFS,
	OPENS_LOCAL,
	OPENS_REMOTE,
	OPENS_MISS,
	UFS_FAILED,
	UFS_5XX,
	UFS_ERROR,
	UFS_BYTES,
	UFS_RETRIES,
	UFS_WRITTEN,
	UFS_GET,
	UFS_HEAD,
	UFS_LIST,
	UFS_PUT,
	UFS_POST,
	UFS_DELETE,
	OPENS_TOLD,
	EVICTIONS,
	SERVED_MOUNTPOINTS,
	SERVED_OTHERS,
	FETCHED_BYTES,
	UPLOADED_BYTES,
	CACHE_CAPACITY,
	CACHE_USED,
	CACHE_PINNED,
	LEADER_WAITS,
	UNPERSISTED_FILES,
	UNPERSISTED_BYTES,
	SAMPLE_NUMBERS,
	SAMPLE_COUNTERS = CACHE_CAPACITY
};

struct sample_numbers {
	uint64_t at[SAMPLE_NUMBERS];
};

/* Copies the metrics that the reply contains into `to`; leaves the others
 * unchanged. */
void counts_read(struct sample_numbers *to, const struct metrics_reply *m);
/* Adds one process to the sums in `to`: its gauges, and the increase of its
 * counters from `before` to `now`.  If `before` is NULL, adds only the gauges.
 */
void counts_add(struct sample_numbers *to, const struct sample_numbers *before,
		const struct sample_numbers *now);

/* Includes opens served from a grant.  Clients report those to the worker as a
 * count, after a short delay. */
uint64_t counts_opens(const struct sample_numbers *n);
uint64_t counts_served(const struct sample_numbers *n);
/* The requests that were sent, as in the storage's own log. */
uint64_t counts_ufs_requests(const struct sample_numbers *n);
/* Returns {"read_bytes", "fetched_bytes", "written_bytes"}. */
json_t *counts_bytes_json(const struct sample_numbers *n);
/* Returns {"reads": ..., "bytes": ...}.  Both arguments are values of enum
 * sample_number. */
json_t *counts_source_json(const struct sample_numbers *n, int reads,
			   int bytes);
