/* Implements kept_writes.h.  A report has a line for the host, one for its
 * --cache-dir, and one for each slot. */
#include "cli/run/slots/kept_writes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/size.h"

#define SLOT_FORMAT "%" PRIx64 " %" PRIu64 " %" PRIu64 " %d %d "

enum { RUNS_MAX = 16, HOSTS_MAX = 8, HOUR_S = 3600, DAY_S = 24 * HOUR_S };

struct kept_sum {
	struct kept_writes runs[RUNS_MAX];
	const char *hosts[HOSTS_MAX], *cache_dir;
	unsigned n_runs, n_hosts;
	bool has_more_runs, has_old_runs, has_newer_runs;
	bool dirs_differ, needs_other_nodes;
};

void kept_report_begin(char report[LINK_TEXT_MAX], const char *host,
		       const char *root)
{
	snprintf(report, LINK_TEXT_MAX, "%s\n%.*s\n", host,
		 (int)MAX(strrchr(root, '/') - root, 1), root);
}

void kept_report_add(char report[LINK_TEXT_MAX], const struct kept_writes *w)
{
	const size_t len = strlen(report);

	snprintf(report + len, LINK_TEXT_MAX - len, SLOT_FORMAT "%s|%s\n",
		 w->run, w->bytes, w->age_s, w->has_journal, (int)w->release,
		 w->needs, w->uris);
}

/* The journal's node knows best what a run needs. */
static bool kept_sum_slot(struct kept_sum *sum, const char *line)
{
	struct kept_writes w = { 0 }, *run = sum->runs;
	const char *bar = strchr(line, '|');
	int has_journal, release;

	if (sscanf(line, SLOT_FORMAT "%255[^|]", &w.run, &w.bytes, &w.age_s,
		   &has_journal, &release, w.needs) < 5)
		return false;
	snprintf(w.uris, sizeof(w.uris), "%s", bar ? bar + 1 : "");
	sum->has_old_runs |= release == KEPT_BY_0_4;
	sum->has_newer_runs |= release == KEPT_BY_NEWER;
	sum->needs_other_nodes |= !has_journal || *w.needs;
	while (run < sum->runs + sum->n_runs && run->run != w.run)
		run++;
	if (run == sum->runs + RUNS_MAX) {
		sum->has_more_runs = true;
	} else if (run == sum->runs + sum->n_runs) {
		sum->runs[sum->n_runs++] = w;
	} else {
		run->bytes += w.bytes;
		run->age_s = MIN(run->age_s, w.age_s);
		if (has_journal) {
			memcpy(run->needs, w.needs, sizeof(w.needs));
			memcpy(run->uris, w.uris, sizeof(w.uris));
		}
	}
	return true;
}

static void kept_sum_node(struct kept_sum *sum, char *report)
{
	const char *host = strsep(&report, "\n"), *dir = strsep(&report, "\n");
	bool has_writes = false;

	while (report)
		has_writes |= kept_sum_slot(sum, strsep(&report, "\n"));
	if (!has_writes)
		return;
	if (!sum->cache_dir)
		sum->cache_dir = dir;
	sum->dirs_differ |= strcmp(dir, sum->cache_dir) != 0;
	if (sum->n_hosts < HOSTS_MAX)
		sum->hosts[sum->n_hosts] = host;
	sum->n_hosts++;
}

void kept_print_age(FILE *out, uint64_t age_s)
{
	if (age_s / DAY_S >= 2)
		fprintf(out, "%" PRIu64 " days old", age_s / DAY_S);
	else if (age_s / HOUR_S >= 2)
		fprintf(out, "%" PRIu64 " h old", age_s / HOUR_S);
	else if (age_s / 60 >= 2)
		fprintf(out, "%" PRIu64 " min old", age_s / 60);
	else
		fprintf(out, "%" PRIu64 " s old", age_s);
}

static void kept_print_run(FILE *out, const struct kept_writes *w)
{
	char size[32];

	text_size(size, sizeof(size), w->bytes);
	fprintf(out, "%s there, ", size);
	kept_print_age(out, w->age_s);
	if (*w->uris)
		fprintf(out, ", for %s", w->uris);
	if (*w->needs)
		fprintf(out, ", with %s", w->needs);
}

static void kept_print_command(FILE *out, const struct kept_sum *sum)
{
	fputs("To discard them, run `acached run --discard-writes=", out);
	for (unsigned i = 0; i < sum->n_runs; i++)
		fprintf(out, "%s%016" PRIx64, i ? "," : "", sum->runs[i].run);
	fputs(" --cache-dir='", out);
	for (const char *c = sum->cache_dir; *c; c++)
		if (*c == '\'')
			fputs("'\\''", out);
		else
			fputc(*c, out);
	fprintf(out, "'` on %s%s",
		sum->n_hosts > 1 ? "each node" : sum->hosts[0],
		sum->dirs_differ ? ", with its own --cache-dir" : "");
}

char *kept_warning(char **reports, unsigned n, bool is_elsewhere)
{
	struct kept_sum sum = { 0 };
	char *text;
	size_t len;
	FILE *out;

	for (unsigned i = 0; i < n; i++)
		kept_sum_node(&sum, reports[i]);
	if (!sum.n_hosts)
		return NULL;
	out = open_memstream(&text, &len);
	if (!out) /* out of memory */
		abort();
	for (unsigned i = 0; i < MIN(sum.n_hosts, HOSTS_MAX); i++)
		fprintf(out, "%s%s", i ? ", " : "", sum.hosts[i]);
	if (sum.n_hosts > HOSTS_MAX)
		fprintf(out, " and %u more", sum.n_hosts - HOSTS_MAX);
	fprintf(out, " may have unpersisted writes of %s (",
		sum.n_runs > 1 ? "interrupted runs" : "an interrupted run");
	for (unsigned i = 0; i < sum.n_runs; i++) {
		fputs(i ? "; " : "", out);
		kept_print_run(out, &sum.runs[i]);
	}
	fprintf(out,
		"%s). They cannot be persisted or seen by this job. To persist "
		"them, run a job with that run's storages and servers, without "
		"--read-only, --scratch, -o ro or -o dataset, %s. ",
		sum.has_more_runs ? "; and more" : "",
		n > 1 || sum.needs_other_nodes
			? "on nodes that have the journal and a replica of "
			  "each file"
			: "on that node");
	if (is_elsewhere)
		fprintf(out,
			"They are in the default cache directory, which this "
			"job "
			"does not use, so give that job %s as --cache-dir. ",
			sum.cache_dir);
	if (sum.has_old_runs)
		fputs("Release 0.4.0 has not recorded the server, so use the "
		      "same profile and --adopt-writes. ",
		      out);
	if (sum.has_newer_runs)
		fputs("A newer release of acached has written them, so use "
		      "that release. ",
		      out);
	kept_print_command(out, &sum);
	fclose(out);
	return text;
}
