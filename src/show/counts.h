/* What a process has counted of reads and storages, out of its metrics. */

#pragma once

#include "show/json.h"

/* Sums over processes; the first ones are counters, the others are as of now.
 */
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
	UFS_OK,
	UFS_4XX,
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
	CACHE_CAPACITY,
	CACHE_USED,
	CACHE_PINNED,
	SAMPLE_NUMBERS,
	SAMPLE_COUNTERS = CACHE_CAPACITY
};

struct sample_numbers {
	uint64_t at[SAMPLE_NUMBERS];
};

/* Sets those that the reply has. */
void counts_read(struct sample_numbers *to, const struct metrics_reply *m);
/* Adds what a process has counted since it had `before`, or, if that is NULL,
 * only what is as of now. */
void counts_add(struct sample_numbers *to, const struct sample_numbers *before,
		const struct sample_numbers *now);

uint64_t counts_opens(const struct sample_numbers *n);
uint64_t counts_ufs_errors(const struct sample_numbers *n);
uint64_t counts_ufs_requests(const struct sample_numbers *n);
/* "reads" and "bytes", by two of enum sample_number. */
json_t *counts_source_json(const struct sample_numbers *n, int reads,
			   int bytes);
