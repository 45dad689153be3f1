/* Implements summary.h. */

#include "cli/run/keeper/summary.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"
#include "base/size.h"
#include "cli/cli.h"
#include "launch/node.h"
#include "runtime/loop/timeout.h"

#define ASK_MS timeout_scaled(10000)
/* While the job runs, the keeper must not neglect its tasks. */
#define ASK_BRIEFLY_MS 250
#define INCOMPLETE                                                           \
	"acached: these figures are incomplete, because some processes did " \
	"not report\n"

/* Sums a metric over its labels. */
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

static void summary_add(struct summary *s, const char *role, const char *text)
{
	const double throttled_s =
		summary_metric(text, "acached_ufs_throttled_seconds_total");

	s->throttled_ms = MAX(s->throttled_ms, (uint64_t)(1000 * throttled_s));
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
		s->granted_bytes += (uint64_t)summary_metric(
			text, "acached_granted_open_bytes_total");
		s->shared_bytes += (uint64_t)summary_metric(
			text, "acached_pool_read_bytes_total");
		s->fetched_bytes += (uint64_t)summary_metric(
			text, "acached_fetched_bytes_total");
	} else {
		s->masters++;
		s->persisted_bytes += (uint64_t)summary_metric(
			text, "acached_persisted_bytes_total");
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

bool summary_has_open_request(const char *state_dir)
{
	struct summary s = { 0 };

	summary_ask_all(&s, state_dir, "fuse", ASK_BRIEFLY_MS);
	return s.open_requests > 0;
}

char *summary_encode(const struct summary *s)
{
	_Static_assert(JOB_S3_COUNTERS == 5, "encode and merge all counters");
	return mem_printf(
		"%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
		" %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
		" %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %s",
		s->read_bytes, s->fetched_bytes, s->persisted_bytes, s->wait_ms,
		s->mountpoints, s->workers, s->s3[0], s->s3[1], s->s3[2],
		s->s3[3], s->throttled_ms, s->s3[4], s->shared_bytes,
		s->slow_disk.wait_ms, s->slow_disk.text);
}

static void summary_merge_disk(struct slow_disk *d, const char *rest)
{
	char *text;
	const uint64_t wait_ms = strtoull(rest, &text, 10);

	d->nodes += wait_ms > 0;
	if (wait_ms <= d->wait_ms)
		return;
	d->wait_ms = wait_ms;
	snprintf(d->text, sizeof(d->text), "%s", text + strspn(text, " "));
}

void summary_merge(struct summary *s, const char *line)
{
	struct summary sum = *s;
	uint64_t *const fields[] = { &sum.read_bytes,      &sum.fetched_bytes,
				     &sum.persisted_bytes, &sum.wait_ms,
				     &sum.mountpoints,     &sum.workers,
				     &sum.s3[0],           &sum.s3[1],
				     &sum.s3[2],           &sum.s3[3] };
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
	*s = sum;
}

static char *summary_figures(const struct summary *s, unsigned nodes,
			     uint64_t start_ms, uint64_t end_ms)
{
	const bool is_complete =
		(s->has_no_mountpoint || s->mountpoints >= nodes) &&
		s->workers >= nodes && s->masters;
	const uint64_t wait_ms =
		s->mountpoints ? s->wait_ms / MIN(s->mountpoints, nodes) : 0;
	char read[32], fetched[32], persisted[32], who[32] = "";
	char throttled[80] = "", shared[96] = "", size[32];

	text_size(size, sizeof(size), s->shared_bytes);
	if (s->shared_bytes)
		snprintf(
			shared, sizeof(shared),
			"acached: %s came from the caches of your other jobs\n",
			size);
	if (s->throttled_ms >= 1000)
		snprintf(throttled, sizeof(throttled),
			 "acached: the storage throttled requests for %.1f s\n",
			 (double)s->throttled_ms / 1000);
	text_size(read, sizeof(read), s->read_bytes + s->s3[JOB_S3_READ_BYTES]);
	text_size(fetched, sizeof(fetched), s->fetched_bytes);
	text_size(persisted, sizeof(persisted), s->persisted_bytes);
	if (s->has_no_mountpoint)
		return mem_printf("acached: read %s through the cache, which "
				  "fetched %s from the storage\n"
				  "acached: waited %.1f s to start, and %.1f s "
				  "to finish\n%s%s%s",
				  read, fetched, (double)start_ms / 1000,
				  (double)end_ms / 1000, shared, throttled,
				  is_complete ? "" : INCOMPLETE);
	if (nodes > 1)
		snprintf(who, sizeof(who), "%u nodes ", nodes);
	return mem_printf("acached: %sread %s, fetched %s from the storage, "
			  "and wrote %s to it\n"
			  "acached: waited %.1f s to start, %.1f s%s for "
			  "files, and %.1f s to finish\n%s%s%s",
			  who, read, fetched, persisted,
			  (double)start_ms / 1000, (double)wait_ms / 1000,
			  nodes > 1 ? " per node" : "", (double)end_ms / 1000,
			  shared, throttled, is_complete ? "" : INCOMPLETE);
}

/* Takes over `text`. */
static char *summary_add_scratch(char *text, const struct scratch_summary *s)
{
	char size[32], *all;

	if (!s->is_known)
		return text;
	text_size(size, sizeof(size), s->bytes);
	all = mem_printf("%sacached: discarded %" PRIu64
			 " scratch file%s (%s)\n",
			 text, s->files, s->files == 1 ? "" : "s", size);
	free(text);
	return all;
}

char *summary_text(const struct summary *s, unsigned nodes, uint64_t start_ms,
		   uint64_t end_ms)
{
	char *figures = summary_add_scratch(
		summary_figures(s, nodes, start_ms, end_ms), &s->scratch);
	char where[48] = "", *text;

	if (!s->slow_disk.nodes)
		return figures;
	if (nodes > 1)
		snprintf(where, sizeof(where), " on %u of %u nodes",
			 s->slow_disk.nodes, nodes);
	text = mem_printf(
		"%sacached: the job waited mostly for the cache disk%s: %s\n",
		figures, where, s->slow_disk.text);
	free(figures);
	return text;
}
