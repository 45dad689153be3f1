/* Implements counts.h: parses selected metrics from the Prometheus text format
 * and sums them. */

#include "show/counts.h"

#include <stdlib.h>
#include <string.h>

#include "base/billing.h"

/* In the order of enum sample_number. */
static const char *const names[SAMPLE_NUMBERS] = {
	"acached_reads_total{source=\"local\"}",
	"acached_reads_total{source=\"peer\"}",
	"acached_reads_total{source=\"ufs\"}",
	"acached_read_bytes_total{source=\"local\"}",
	"acached_read_bytes_total{source=\"peer\"}",
	"acached_read_bytes_total{source=\"ufs\"}",
	"acached_opens_total{mode=\"local\"}",
	"acached_opens_total{mode=\"remote\"}",
	"acached_opens_total{mode=\"miss\"}",
	"acached_ufs_failed_requests_total",
	"acached_ufs_requests_total{status=\"5xx\"}",
	"acached_ufs_requests_total{status=\"error\"}",
	"acached_ufs_read_bytes_total",
	"acached_ufs_retries_total",
	"acached_ufs_written_bytes_total",
	"acached_ufs_calls_total{kind=\"get\"}",
	"acached_ufs_calls_total{kind=\"head\"}",
	"acached_ufs_calls_total{kind=\"list\"}",
	"acached_ufs_calls_total{kind=\"put\"}",
	"acached_ufs_calls_total{kind=\"post\"}",
	"acached_ufs_calls_total{kind=\"delete\"}",
	"acached_opens_told_total",
	"acached_evictions_total",
	"acached_served_bytes_total{to=\"mountpoints\"}",
	"acached_served_bytes_total{to=\"others\"}",
	"acached_fetched_bytes_total",
	"acached_uploaded_bytes_total",
	"acached_cache_capacity_bytes",
	"acached_cache_used_bytes",
	"acached_cache_pinned_bytes",
	"acached_fuse_leader_waits",
	"acached_unpersisted_files",
	"acached_unpersisted_bytes",
};

static void take_line(struct sample_numbers *to, const char *line, size_t len)
{
	const char *space = memrchr(line, ' ', len);
	int i;

	for (i = 0; space && i < SAMPLE_NUMBERS; i++)
		if (strlen(names[i]) == (size_t)(space - line) &&
		    memcmp(names[i], line, strlen(names[i])) == 0)
			to->at[i] = strtoull(space, NULL, 10);
}

/* Release 0.10.0 lacks three of the counters, and has these similar ones. */
static void counts_fill_in(struct sample_numbers *n)
{
	n->at[UFS_FAILED] = n->at[UFS_5XX] + n->at[UFS_ERROR];
	n->at[UPLOADED_BYTES] = n->at[UFS_WRITTEN];
	n->at[SERVED_OTHERS] =
		n->at[BYTES_LOCAL] + n->at[BYTES_PEER] + n->at[BYTES_UFS];
}

void counts_read(struct sample_numbers *to, const struct metrics_reply *m)
{
	const char *at = m->text.ptr, *end = at + m->text.len, *newline;

	for (; at < end; at = newline + 1) {
		newline = memchr(at, '\n', (size_t)(end - at));
		if (!newline)
			break;
		take_line(to, at, (size_t)(newline - at));
	}
	if (!memmem(m->text.ptr, m->text.len, names[UFS_FAILED],
		    strlen(names[UFS_FAILED])))
		counts_fill_in(to);
}

/* A counter that has decreased was reset by a restart, so its whole value is
 * new. */
void counts_add(struct sample_numbers *to, const struct sample_numbers *before,
		const struct sample_numbers *now)
{
	int i;

	for (i = 0; i < SAMPLE_NUMBERS; i++)
		if (i >= SAMPLE_COUNTERS ||
		    (before && now->at[i] < before->at[i]))
			to->at[i] += now->at[i];
		else if (before)
			to->at[i] += now->at[i] - before->at[i];
}

uint64_t counts_opens(const struct sample_numbers *n)
{
	return n->at[OPENS_LOCAL] + n->at[OPENS_REMOTE] + n->at[OPENS_MISS] +
	       n->at[OPENS_TOLD];
}

uint64_t counts_served(const struct sample_numbers *n)
{
	return n->at[SERVED_MOUNTPOINTS] + n->at[SERVED_OTHERS];
}

uint64_t counts_ufs_requests(const struct sample_numbers *n)
{
	static_assert(UFS_DELETE - UFS_GET == BILLED_KINDS - 1);
	return billed_total(n->at + UFS_GET);
}

json_t *counts_bytes_json(const struct sample_numbers *n)
{
	return json_pack("{s:I, s:I, s:I}", "read_bytes",
			 (json_int_t)counts_served(n), "fetched_bytes",
			 (json_int_t)n->at[FETCHED_BYTES], "written_bytes",
			 (json_int_t)n->at[UPLOADED_BYTES]);
}

json_t *counts_source_json(const struct sample_numbers *n, int reads, int bytes)
{
	return json_pack("{s:I, s:I}", "reads", (json_int_t)n->at[reads],
			 "bytes", (json_int_t)n->at[bytes]);
}
