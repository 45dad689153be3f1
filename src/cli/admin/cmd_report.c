/* acached admin report: what the master says of the cluster, and what each live
 * worker says of itself. */

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/text.h"
#include "show/cluster.h"

/* A worker that does not answer is part of the report. */
#define WAIT_MS 5000

static void print_strings(struct cli *cli, const char *what,
			  const schema_str_array *a)
{
	size_t i;

	for (i = 0; i < a->n; i++)
		fprintf(cli->out, "%-12s%s\n", what, TEXT_SHOWN(a->at[i]));
}

/* By the clock of this machine, which is not the master's. */
static double seconds_since(uint64_t wall_ms)
{
	struct timespec now;
	double since;

	clock_gettime(CLOCK_REALTIME, &now);
	since = (double)now.tv_sec + (double)now.tv_nsec / 1e9 -
		(double)wall_ms / 1e3;
	return since > 0 ? since : 0;
}

static void print_tiers(struct cli *cli, const schema_tier_info_array *a)
{
	char capacity[32], used[32];
	const struct tier_info *t;

	for (t = a->at; t < a->at + a->n; t++) {
		text_size(capacity, sizeof(capacity), t->capacity);
		text_size(used, sizeof(used), t->used);
		fprintf(cli->out, "  %s: %s of %s used, %llu files\n",
			TEXT_SHOWN(t->name), used, capacity,
			(unsigned long long)t->files);
	}
}

static void print_worker(struct cli *cli, const struct worker_info *w)
{
	char capacity[32], used[32];
	size_t i;

	text_size(capacity, sizeof(capacity), w->capacity);
	text_size(used, sizeof(used), w->used);
	fprintf(cli->out,
		"worker %u: %s, %s, %s of %s used, heartbeat %.1f s ago", w->id,
		!w->live            ? "lost"
		: w->decommissioned ? "decommissioned"
				    : "live",
		TEXT_SHOWN(w->host), used, capacity,
		seconds_since(w->last_heartbeat_ms));
	for (i = 0; i < w->addresses.n; i++)
		fprintf(cli->out, ", %s", TEXT_SHOWN(w->addresses.at[i]));
	fputc('\n', cli->out);
	print_tiers(cli, &w->tiers);
}

static void print_report(struct cli *cli, const struct report_reply *r)
{
	char size[32];
	size_t i;

	text_size(size, sizeof(size), r->block_size);
	fprintf(cli->out, "%-12s%s\n%-12s%s\n%-12s%llu s\n%-12s%s\n%-12s%s\n",
		"cluster:", TEXT_SHOWN(r->cluster),
		"version:", TEXT_SHOWN(r->version),
		"up:", (unsigned long long)(r->uptime_ms / 1000),
		"master:", TEXT_SHOWN(r->role), "block size:", size);
	print_strings(cli, "address:", &r->addresses);
	for (i = 0; i < r->numbers.n; i++)
		fprintf(cli->out, "%s: %llu\n",
			TEXT_SHOWN(r->numbers.at[i].name),
			(unsigned long long)r->numbers.at[i].value);
	for (i = 0; i < r->workers.n; i++)
		print_worker(cli, &r->workers.at[i]);
	print_strings(cli, "warning:", &r->warnings);
}

struct live {
	uint32_t id;
	size_t at; /* in the report's list */
};

/* The master's report, and the workers still to be asked. */
struct report {
	struct cli *cli;
	json_t *json; /* NULL: printed */
	struct live *live;
	size_t n_live;
};

static int on_report(void *arg, const void *reply)
{
	const struct report_reply *r = reply;
	struct report *report = arg;
	size_t i;

	report->live = mem_array(r->workers.n, sizeof(*report->live));
	for (i = 0; i < r->workers.n; i++)
		if (r->workers.at[i].live)
			report->live[report->n_live++] =
				(struct live){ r->workers.at[i].id, i };
	if (report->cli->json)
		report->json = report_json(r);
	else
		print_report(report->cli, r);
	return 0;
}

/* A live worker that is being asked. */
struct asked {
	struct report *report;
	const struct live *worker;
};

static json_t *json_of(const struct asked *a)
{
	return json_array_get(json_object_get(a->report->json, "workers"),
			      a->worker->at);
}

static void on_worker(void *arg, const void *reply)
{
	const struct worker_report_reply *r = reply;
	const struct asked *a = arg;
	size_t i;

	if (a->report->json) {
		worker_json_add(json_of(a), r);
		return;
	}
	for (i = 0; i < r->copies.n; i++)
		fprintf(a->report->cli->out, "%-12s%s\n",
			"copies:", TEXT_SHOWN(r->copies.at[i]));
	for (i = 0; i < r->warnings.n; i++)
		fprintf(a->report->cli->out, "%-12sworker %u: %s\n",
			"warning:", a->worker->id,
			TEXT_SHOWN(r->warnings.at[i]));
}

/* How many did not answer. */
static unsigned ask_workers(struct report *report)
{
	struct cli_parallel *calls =
		mem_array(report->n_live + 1, sizeof(*calls));
	struct asked *asked = mem_array(report->n_live + 1, sizeof(*asked));
	unsigned failed = 0;
	size_t i;

	for (i = 0; i < report->n_live; i++) {
		asked[i] = (struct asked){ report, &report->live[i] };
		calls[i].operation = client_worker_report(report->live[i].id);
		calls[i].arg = &asked[i];
	}
	cli_call_parallel(report->cli, calls, report->n_live, on_worker);
	for (i = 0; i < report->n_live; i++) {
		if (!calls[i].code)
			continue;
		failed++;
		fprintf(report->cli->errors, "worker %u: %s\n",
			report->live[i].id, TEXT_PATH(calls[i].err.msg));
	}
	free(asked);
	free(calls);
	return failed;
}

int cmd_report(struct cli *cli, int argc ATTR_UNUSED, char **argv ATTR_UNUSED)
{
	struct report report = { .cli = cli };
	unsigned failed;

	cli->wait_ms = WAIT_MS;
	if (cli_call(cli, client_report(), on_report, &report))
		return cli_failed(cli);
	failed = ask_workers(&report);
	free(report.live);
	if (report.json)
		cli_print_json(cli, report.json);
	return failed ? CLI_PARTLY : CLI_DONE;
}
