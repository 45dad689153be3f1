/* Implements summary.h. */

#include "cli/run/keeper/summary.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/amount.h"
#include "base/mem.h"
#include "base/size.h"
#include "cli/cli.h"
#include "cli/run/keeper/wait_cause.h"
#include "launch/node.h"
#include "runtime/loop/timeout.h"

#define ASK_MS timeout_scaled(10000)
/* While the job runs, the keeper must not neglect its tasks. */
#define ASK_BRIEFLY_MS 250
#define INCOMPLETE                                                           \
	"acached: these figures are incomplete, because some processes did " \
	"not report\n"

#define MOSTLY      "the job waited mostly for "
#define DESTROYED   "acached_ufs_destroyed_objects_total"
#define REFETCHED   "acached_refetched_bytes_total"
#define OUTAGE      "acached_ufs_outage_seconds_total"
#define UPLOAD_WAIT "acached_upload_wait_seconds_total"

/* In a node's line, it precedes the `counts`. */
#define COUNTS_MARK '\f'

/* Sums a metric over its labels, unless `name` has them. */
static double summary_metric(const char *text, const char *name)
{
	const size_t len = strlen(name);
	double sum = 0;

	for (const char *at = text; (at = strstr(at, name)); at += len)
		if (at > text && at[-1] == '\n' &&
		    (at[len] == ' ' || at[len] == '{'))
			sum += strtod(strchrnul(at, ' '), NULL);
	return sum;
}

/* Masters and workers both send requests, and so does the gateway.  So
 * most of these metrics are summed over all roles. */
static void summary_add_counts(struct summary *s, const char *role,
			       const char *text)
{
	static const struct {
		const char *name;
		double factor;
		const char *role; /* NULL: all */
	} metrics[SUMMARY_COUNTS] = {
		[SUMMARY_DELETED] = { DESTROYED "{by=\"delete\"}", 1, nullptr },
		[SUMMARY_REPLACED] = { DESTROYED "{by=\"replace\"}", 1,
				       nullptr },
		[SUMMARY_STORAGE_MS] = { "acached_storage_wait_seconds_total",
					 1000, nullptr },
		[SUMMARY_UNFORESEEN_MS] = { "acached_unforeseen_wait_seconds_"
					    "total",
					    1000, nullptr },
		[SUMMARY_UNFORESEEN_READS] = { "acached_unforeseen_reads_total",
					       1, nullptr },
		[SUMMARY_MISSING_MS] = { "acached_fuse_missing_names_seconds_"
					 "total",
					 1000, nullptr },
		[SUMMARY_MISSING_NAMES] = { "acached_fuse_missing_names_total",
					    1, nullptr },
		[SUMMARY_REFETCHED_BYTES] = { REFETCHED, 1, nullptr },
		[SUMMARY_OVERFLOW_BYTES] = { REFETCHED "{cause=\"space\"}", 1,
					     nullptr },
		[SUMMARY_AHEAD_BYTES] = { "acached_fetched_ahead_bytes_total",
					  1, nullptr },
		[SUMMARY_WRITTEN_BYTES] = { "acached_uploaded_bytes_total", 1,
					    nullptr },
		[SUMMARY_READ_OUTAGE_MS] = { OUTAGE "{requests=\"awaited\"}",
					     1000, nullptr },
		[SUMMARY_LOOKUP_OUTAGE_MS] = { OUTAGE "{requests=\"other\"}",
					       1000, "master" },
		[SUMMARY_UPLOAD_OUTAGE_MS] = { OUTAGE "{requests=\"other\"}",
					       1000, "worker" },
		[SUMMARY_TRANSFER_MS] = { "acached_transfer_wait_seconds_total",
					  1000, nullptr },
		[SUMMARY_FETCHING_MS] = { "acached_fetching_seconds_total",
					  1000, nullptr },
		[SUMMARY_CHANGES_MS] = { "acached_fuse_changes_seconds_total",
					 1000, nullptr },
		[SUMMARY_LATENCY_US] = { "acached_ufs_least_latency_"
					 "microseconds",
					 1, "master" },
		[SUMMARY_READS_MS] = { "acached_fuse_read_seconds_sum", 1000,
				       nullptr },
		[SUMMARY_CHANGES] = { "acached_fuse_changes_total", 1,
				      nullptr },
		[SUMMARY_CHANGED_BYTES] = { "acached_fuse_written_bytes_total",
					    1, nullptr },
		[SUMMARY_WRITE_THROUGH_MS] = { UPLOAD_WAIT
					       "{cause=\"write_through\"}",
					       1000, nullptr },
		[SUMMARY_SPACE_MS] = { UPLOAD_WAIT "{cause=\"space\"}", 1000,
				       nullptr },
	};
	char name[64];

	for (size_t i = 0; i < ARRAY_SIZE(metrics); i++)
		if (metrics[i].name &&
		    (!metrics[i].role || strcmp(metrics[i].role, role) == 0))
			s->counts[i] +=
				(uint64_t)(metrics[i].factor *
					   summary_metric(text,
							  metrics[i].name));
	for (int kind = 0; kind < BILLED_KINDS; kind++) {
		snprintf(name, sizeof(name),
			 "acached_ufs_calls_total{kind=\"%s\"}",
			 billed_kind_name(kind));
		s->counts[SUMMARY_REQUESTS + kind] +=
			(uint64_t)summary_metric(text, name);
	}
}

/* Mountpoints and the job's S3 gateway count their reads exactly.  A worker
 * cannot tell the reads of that gateway from those of libraries. */
static void summary_add_bytes(struct summary *s, const char *role,
			      const char *text)
{
	s->fetched_bytes +=
		(uint64_t)summary_metric(text, "acached_fetched_bytes_total");
	s->has_gateway |= strcmp(role, "api") == 0;
	if (!s->has_gateway)
		s->read_bytes += (uint64_t)summary_metric(
			text, "acached_served_bytes_total{to=\"others\"}");
}

static void summary_add(struct summary *s, const char *role, const char *text)
{
	const double throttled_s =
		summary_metric(text, "acached_ufs_throttled_seconds_total");

	s->throttled_ms = MAX(s->throttled_ms, (uint64_t)(1000 * throttled_s));
	summary_add_counts(s, role, text);
	summary_add_bytes(s, role, text);
	if (strcmp(role, "fuse") == 0) {
		s->mountpoints++;
		s->open_requests += (uint64_t)summary_metric(
			text, "acached_fuse_in_flight");
		s->read_bytes += (uint64_t)summary_metric(
			text, "acached_fuse_read_bytes_total");
		s->read_bytes += (uint64_t)summary_metric(
			text, "acached_fuse_passthrough_bytes_total");
		s->wait_ms +=
			(uint64_t)(1000 *
				   summary_metric(
					   text,
					   "acached_fuse_busy_seconds_sum"));
	} else if (strcmp(role, "worker") == 0) {
		s->workers++;
		s->counts[SUMMARY_NODES]++;
		s->granted_bytes += (uint64_t)summary_metric(
			text, "acached_granted_open_bytes_total");
		s->shared_bytes += (uint64_t)summary_metric(
			text, "acached_pool_read_bytes_total");
	} else if (strcmp(role, "master") == 0) {
		const uint64_t persisted = (uint64_t)summary_metric(
			text, "acached_persisted_bytes_total");
		uint64_t *written = &s->counts[SUMMARY_WRITTEN_BYTES];

		s->masters++;
		/* Only the master knows what such a node has uploaded. */
		if (s->has_old_node)
			*written = most(*written, persisted);
	}
}

static int summary_on_metrics(void *text, const void *reply)
{
	const struct metrics_reply *r = reply;

	*(char **)text = mem_strn(r->text.ptr, r->text.len);
	return 0;
}

static void summary_ask(struct summary *s, const struct node_role *role,
			uint64_t ms)
{
	struct cli cli = { .out = stdout, .errors = stderr };
	char *address = mem_printf("unix:%s/sock", role->folder), *text = NULL;

	if (cli_call_at(&cli, address, ms, client_metrics(), summary_on_metrics,
			&text) == 0)
		summary_add(s, role->name, text);
	cli_close(&cli);
	free(text);
	free(address);
}

static void summary_ask_all(struct summary *s, const char *state_dir,
			    const char *role, uint64_t ms)
{
	struct local_node node;

	if (node_read(&node, state_dir, NULL) == 0)
		for (size_t i = 0; i < node.n; i++)
			if (node.roles[i].runs &&
			    strcmp(node.roles[i].name, role) == 0)
				summary_ask(s, &node.roles[i], ms);
	node_close(&node);
}

void summary_collect(struct summary *s, const char *state_dir, const char *role)
{
	summary_ask_all(s, state_dir, role, ASK_MS);
}

void summary_add_leftovers(struct summary *s, const struct summary *leftovers)
{
	const uint64_t *n = leftovers->counts;

	s->counts[SUMMARY_WRITTEN_BYTES] += n[SUMMARY_WRITTEN_BYTES];
	s->counts[SUMMARY_DELETED] += n[SUMMARY_DELETED];
	s->counts[SUMMARY_REPLACED] += n[SUMMARY_REPLACED];
	s->counts[SUMMARY_FOR_LEFTOVERS] +=
		n[SUMMARY_DELETED] + n[SUMMARY_REPLACED];
	for (int kind = 0; kind < BILLED_KINDS; kind++)
		s->counts[SUMMARY_REQUESTS + kind] +=
			n[SUMMARY_REQUESTS + kind];
}

bool summary_has_open_request(const char *state_dir)
{
	struct summary s = { 0 };

	summary_ask_all(&s, state_dir, "fuse", ASK_BRIEFLY_MS);
	return s.open_requests > 0;
}

/* Release 0.10.0 adds the third number to its master's count of all uploads. */
char *summary_encode(const struct summary *s)
{
	struct text t = { 0 };

	static_assert(JOB_S3_COUNTERS == 5, "encode and merge all counters");
	text_addf(&t,
		  "%" PRIu64 " %" PRIu64 " 0 %" PRIu64 " %" PRIu64 " %" PRIu64
		  " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
		  " %" PRIu64 " %" PRIu64 " %" PRIu64 " %s%c",
		  s->read_bytes, s->fetched_bytes, s->wait_ms, s->mountpoints,
		  s->workers, s->s3[0], s->s3[1], s->s3[2], s->s3[3],
		  s->throttled_ms, s->s3[4], s->shared_bytes,
		  s->slow_disk.wait_ms, s->slow_disk.text, COUNTS_MARK);
	for (size_t i = 0; i < SUMMARY_COUNTS; i++)
		text_addf(&t, " %" PRIu64, s->counts[i]);
	return t.at;
}

static void summary_merge_disk(struct slow_disk *d, const char *rest)
{
	char *text;
	const uint64_t wait_ms = strtoull(rest, &text, 10);

	d->nodes += wait_ms > 0;
	if (wait_ms <= d->wait_ms)
		return;
	d->wait_ms = wait_ms;
	text += strspn(text, " ");
	snprintf(d->text, sizeof(d->text), "%.*s",
		 (int)(strchrnul(text, COUNTS_MARK) - text), text);
}

/* An outage holds up every node that needs the same file. */
static bool summary_takes_highest(size_t count)
{
	return count == SUMMARY_STATUS || (count >= SUMMARY_DURATION_MS &&
					   count <= SUMMARY_UPLOAD_OUTAGE_MS);
}

void summary_merge(struct summary *s, const char *line)
{
	struct summary sum = *s;
	uint64_t unused = 0;
	uint64_t *const fields[] = { &sum.read_bytes,  &sum.fetched_bytes,
				     &unused,          &sum.wait_ms,
				     &sum.mountpoints, &sum.workers,
				     &sum.s3[0],       &sum.s3[1],
				     &sum.s3[2],       &sum.s3[3] };
	char *end;

	for (size_t i = 0; i < ARRAY_SIZE(fields); i++, line = end) {
		*fields[i] += strtoull(line, &end, 10);
		if (end == line)
			return;
	}
	sum.throttled_ms = MAX(sum.throttled_ms, strtoull(line, &end, 10));
	sum.s3[4] += strtoull(end, &end, 10);
	sum.shared_bytes += strtoull(end, &end, 10);
	summary_merge_disk(&sum.slow_disk, end);
	end = strrchr(end, COUNTS_MARK);
	sum.has_old_node |= !end;
	for (size_t i = 0; end && i < SUMMARY_COUNTS; i++) {
		sum.has_old_node |= i == SUMMARY_WRITTEN_BYTES && !*end;

		const uint64_t n = strtoull(end, &end, 10); /* \f is a space. */

		sum.counts[i] = summary_takes_highest(i)
					? most(sum.counts[i], n)
					: sum.counts[i] + n;
	}
	*s = sum;
}

bool summary_is_complete(const struct summary *s, unsigned nodes)
{
	return (s->has_no_mountpoint || s->mountpoints >= nodes) &&
	       s->counts[SUMMARY_NODES] >= nodes && s->masters;
}

uint64_t summary_wait_ms(const struct summary *s, unsigned nodes)
{
	return s->mountpoints ? s->wait_ms / MIN(s->mountpoints, nodes) : 0;
}

/* ---- the text ---- */

static const char *plural(uint64_t n)
{
	return n == 1 ? "" : "s";
}

void summary_say_destroyed(struct text *t, const struct summary *s)
{
	const uint64_t deleted = s->counts[SUMMARY_DELETED];
	const uint64_t replaced = s->counts[SUMMARY_REPLACED];

	if (!deleted && !replaced)
		return;
	text_add(t, "acached:");
	if (deleted)
		text_addf(t, " deleted %" PRIu64 " object%s%s", deleted,
			  plural(deleted), replaced ? " and" : "");
	if (replaced)
		text_addf(t, " replaced %" PRIu64 " object%s", replaced,
			  plural(replaced));
	text_add(t, " in the storage");
	if (s->counts[SUMMARY_FOR_LEFTOVERS])
		text_addf(t, ", %" PRIu64 " of them for an interrupted run",
			  s->counts[SUMMARY_FOR_LEFTOVERS]);
	text_add(t, "\n");
}

/* A directory as the storage gets no requests. */
static void summary_say_requests(struct text *t, const struct summary *s)
{
	const uint64_t *n = s->counts + SUMMARY_REQUESTS;
	const uint64_t total = billed_total(n);
	char separator = ':';

	if (!total)
		return;
	text_addf(t, "acached: sent %" PRIu64 " request%s to the storage",
		  total, plural(total));
	for (int kind = 0; kind < BILLED_KINDS; kind++) {
		if (!n[kind])
			continue;
		text_addf(t, "%c %" PRIu64 " ", separator, n[kind]);
		for (const char *c = billed_kind_name(kind); *c; c++)
			text_addf(t, "%c", toupper(*c));
		separator = ',';
	}
	text_add(t, "\n");
}

static void summary_say_bytes(struct text *t, const struct summary *s,
			      unsigned nodes)
{
	const uint64_t written = s->counts[SUMMARY_WRITTEN_BYTES];
	char read[32], fetched[32], persisted[32], who[32] = "";

	text_size(read, sizeof(read), s->read_bytes + s->s3[JOB_S3_READ_BYTES]);
	text_size(fetched, sizeof(fetched), s->fetched_bytes);
	text_size(persisted, sizeof(persisted), written);
	if (nodes > 1)
		snprintf(who, sizeof(who), "%u nodes ", nodes);
	if (s->has_no_mountpoint)
		text_addf(t,
			  "acached: read %s through the cache, which fetched "
			  "%s from the storage%s%s%s\n",
			  read, fetched, written ? ", and wrote " : "",
			  written ? persisted : "", written ? " to it" : "");
	else
		text_addf(t,
			  "acached: %sread %s, fetched %s from the storage, "
			  "and wrote %s to it\n",
			  who, read, fetched, persisted);
}

static void summary_say_ahead(struct text *t, const struct summary *s)
{
	char size[32];

	text_size(size, sizeof(size), s->counts[SUMMARY_AHEAD_BYTES]);
	if (s->counts[SUMMARY_AHEAD_BYTES])
		text_addf(t,
			  "acached: %s was fetched ahead, before the job asked "
			  "for it\n",
			  size);
}

static void summary_say_rest(struct text *t, const struct summary *s,
			     unsigned nodes)
{
	char size[32];

	text_size(size, sizeof(size), s->shared_bytes);
	if (s->shared_bytes)
		text_addf(
			t,
			"acached: %s came from the caches of your other jobs\n",
			size);
	if (s->throttled_ms >= 1000)
		text_addf(
			t,
			"acached: the storage throttled requests for %.1f s\n",
			(double)s->throttled_ms / 1000);
	if (!summary_is_complete(s, nodes))
		text_add(t, INCOMPLETE);
	text_size(size, sizeof(size), s->scratch.bytes);
	if (s->scratch.is_known)
		text_addf(t,
			  "acached: discarded %" PRIu64
			  " scratch file%s (%s)\n",
			  s->scratch.files, plural(s->scratch.files), size);
}

/* If all nodes read the same file, they all wait for one worker at a time.  So
 * the workers' times add up, as far as the mountpoints have waited for reads.
 */
static uint64_t summary_transfer_ms(const struct summary *s, unsigned nodes)
{
	const uint64_t *n = s->counts;
	const uint64_t ms = n[SUMMARY_TRANSFER_MS];

	if (ms <= n[SUMMARY_STORAGE_MS] / 2)
		return ms / nodes;
	return most(ms / nodes, least(ms, n[SUMMARY_READS_MS] / nodes));
}

/* Throttling after the command's end has delayed only the uploads.  Without all
 * reports, the parts of the wait are not comparable. */
static struct wait_facts summary_facts(const struct summary *s, unsigned nodes,
				       uint64_t end_ms)
{
	const uint64_t *n = s->counts;

	return (struct wait_facts){
		.job_ms = s->job_ms,
		.wait_ms = summary_is_complete(s, nodes)
				   ? summary_wait_ms(s, nodes)
				   : 0,
		.disk_ms = s->slow_disk.wait_ms,
		.throttled_ms = excess(s->throttled_ms, end_ms),
		.storage_ms = n[SUMMARY_STORAGE_MS] / nodes,
		.unforeseen_ms = n[SUMMARY_UNFORESEEN_MS] / nodes,
		.unforeseen_reads = n[SUMMARY_UNFORESEEN_READS],
		.missing_ms = n[SUMMARY_MISSING_MS] / nodes,
		.missing_names = n[SUMMARY_MISSING_NAMES],
		.fetched_bytes = s->fetched_bytes,
		.refetched_bytes = n[SUMMARY_REFETCHED_BYTES],
		.overflow_bytes = n[SUMMARY_OVERFLOW_BYTES],
		.read_outage_ms = n[SUMMARY_READ_OUTAGE_MS],
		.lookup_outage_ms = n[SUMMARY_LOOKUP_OUTAGE_MS],
		.upload_outage_ms = n[SUMMARY_UPLOAD_OUTAGE_MS],
		.transfer_ms = summary_transfer_ms(s, nodes),
		.bytes_per_ms = s->fetched_bytes /
				most(excess(n[SUMMARY_FETCHING_MS],
					    n[SUMMARY_READ_OUTAGE_MS]),
				     1),
		.latency_ms = n[SUMMARY_LATENCY_US] / 1000,
		.changes_ms = n[SUMMARY_CHANGES_MS] / nodes,
		.changes = n[SUMMARY_CHANGES],
		.changed_bytes = n[SUMMARY_CHANGED_BYTES],
		.write_through_ms = n[SUMMARY_WRITE_THROUGH_MS] / nodes,
		.space_ms = n[SUMMARY_SPACE_MS] / nodes,
	};
}

static const char *summary_explain_writes(const struct summary *s,
					  enum wait_cause cause)
{
	if (cause == WAIT_WRITE_THROUGH)
		return "writes that had to reach the storage first; with -o "
		       "write_type=async_through, they are uploaded in the "
		       "background";
	if (cause == WAIT_WRITE_SPACE)
		return "writes, because the cache was full of files that were "
		       "not uploaded yet; raise --cache-size, or give a larger "
		       "disk with --cache-dir";
	if (cause == WAIT_LARGE_WRITES)
		return "large writes; write in the background, or give a "
		       "faster or larger disk with --cache-dir";
	if (s->has_async_close)
		return "small writes; write fewer files and larger pieces, or "
		       "write in more threads";
	return "small writes; use -o async_close, write fewer files and larger "
	       "pieces, or write in more threads";
}

const char *summary_explain(const struct summary *s, unsigned nodes,
			    uint64_t end_ms, struct text *advice)
{
	const struct wait_facts f = summary_facts(s, nodes, end_ms);
	const enum wait_cause cause = wait_cause_find(&f);
	char size[32];

	switch (cause) {
	case WAIT_SLOW_DISK:
		text_add(advice, MOSTLY "the cache disk");
		if (nodes > 1)
			text_addf(advice, " on %u of %u nodes",
				  s->slow_disk.nodes, nodes);
		text_addf(advice, ": %s", s->slow_disk.text);
		return "slow_disk";
	case WAIT_SMALL_CACHE:
		text_size(size, sizeof(size),
			  MIN(f.overflow_bytes, f.fetched_bytes));
		text_addf(advice,
			  MOSTLY
			  "the storage, because the cache is too small: about "
			  "%s had to be fetched again; raise --cache-size, or "
			  "give a larger disk with --cache-dir",
			  size);
		return "small_cache";
	case WAIT_THROTTLING:
		text_add(advice,
			 MOSTLY "the storage, which was throttling; ask its "
				"provider for a higher request rate, or pack "
				"small files into larger ones");
		return "throttling";
	case WAIT_OUTAGE:
		text_addf(advice,
			  MOSTLY "an outage of the storage: requests that "
				 "failed or got no response cost it about %.0f "
				 "s; check the storage and the network to it",
			  (double)wait_cause_outage_ms(&f) / 1000);
		return "outage";
	case WAIT_SLOW_LINK:
		text_addf(advice,
			  MOSTLY
			  "a slow link to the storage, which delivered %.*f "
			  "MB/s%s; fill the cache before the job with `acached "
			  "fs load`, or run the job closer to the storage",
			  f.bytes_per_ms < 10000, (double)f.bytes_per_ms / 1000,
			  nodes > 1 ? " per node" : "");
		return "slow_link";
	case WAIT_WRITE_THROUGH:
	case WAIT_WRITE_SPACE:
	case WAIT_SMALL_WRITES:
	case WAIT_LARGE_WRITES:
		text_addf(advice, MOSTLY "%s",
			  summary_explain_writes(s, cause));
		return "writes";
	case WAIT_MISSING_NAMES:
		text_addf(advice,
			  MOSTLY "%" PRIu64
				 " lookups of missing names; if the data does "
				 "not change, -o dataset answers them at once "
				 "in each directory that the job has listed",
			  f.missing_names);
		return "missing_names";
	case WAIT_UNFORESEEN_READS:
		text_addf(
			advice,
			MOSTLY
			"%" PRIu64
			" reads that could not be foreseen; announce their "
			"order with PrefetchSampler or `acached fs prefetch`, "
			"run `acached fs load` first, or read in more threads",
			f.unforeseen_reads);
		return "unforeseen_reads";
	case WAIT_UNKNOWN:
		break;
	}
	return NULL;
}

char *summary_text(const struct summary *s, unsigned nodes, uint64_t start_ms,
		   uint64_t end_ms)
{
	struct text t = { 0 }, advice = { 0 };

	summary_say_destroyed(&t, s);
	summary_say_requests(&t, s);
	summary_say_bytes(&t, s, nodes);
	summary_say_ahead(&t, s);
	text_addf(&t, "acached: the job ran for %.1f s\n",
		  (double)s->counts[SUMMARY_DURATION_MS] / 1000);
	text_addf(&t, "acached: waited %.1f s to start, ",
		  (double)start_ms / 1000);
	if (!s->has_no_mountpoint)
		text_addf(&t, "%.1f s%s for files, ",
			  (double)summary_wait_ms(s, nodes) / 1000,
			  nodes > 1 ? " per node" : "");
	text_addf(&t, "and %.1f s to finish\n", (double)end_ms / 1000);
	summary_say_rest(&t, s, nodes);
	if (summary_explain(s, nodes, end_ms, &advice))
		text_addf(&t, "acached: %s\n", advice.at);
	text_close(&advice);
	return t.at;
}
