/* Implements `admin report`: the verdict on the cluster's health, the masters,
 * the workers, the leader's counters, and what each live worker reports. */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/health.h"
#include "cli/job_choice.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"
#include "show/cluster.h"

/* A worker that does not answer is part of the report. */
#define WAIT_MS timeout_scaled(5000)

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
	const uint64_t now_ms = clock_wall_ms();

	return now_ms > wall_ms ? (double)(now_ms - wall_ms) / 1e3 : 0;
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
	fprintf(cli->out, "worker %u: %s, %s, ", w->id,
		w->decommissioned ? w->live ? "decommissioned"
					    : "decommissioned and stopped"
		: w->live         ? "live"
				  : "lost",
		w->host.len ? TEXT_SHOWN(w->host) : "unknown host");
	if (w->last_heartbeat_ms)
		fprintf(cli->out, "%s of %s used, heartbeat %.1f s ago", used,
			capacity, seconds_since(w->last_heartbeat_ms));
	else
		fputs("no heartbeat since the leader was elected", cli->out);
	for (i = 0; i < w->addresses.n; i++)
		fprintf(cli->out, ", %s", TEXT_SHOWN(w->addresses.at[i]));
	fputc('\n', cli->out);
	print_tiers(cli, &w->tiers);
}

/* `m` is an element of masters_json(). */
static void print_master(struct cli *cli, const json_t *m)
{
	const char *address = json_string_value(json_object_get(m, "address"));
	const char *role = json_string_value(json_object_get(m, "role"));
	const json_t *behind = json_object_get(m, "behind");
	const json_t *heard = json_object_get(m, "heard_ms");

	fprintf(cli->out, "master %s: %s, %s",
		json_string_value(json_object_get(m, "id")), role,
		address[0] ? TEXT_PATH(address) : "this host only");
	if (behind && !heard)
		fputs(", never heard from", cli->out);
	else if (behind && strcmp(role, "leader") != 0)
		fprintf(cli->out, ", %lld entries behind, heard %.1f s ago",
			(long long)json_integer_value(behind),
			(double)json_integer_value(heard) / 1000);
	fputc('\n', cli->out);
}

static void print_report(struct cli *cli, const struct report_reply *r)
{
	char size[32];
	size_t i;

	for (i = 0; i < r->workers.n; i++)
		print_worker(cli, &r->workers.at[i]);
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
	char *text;   /* the lines that follow the masters */
	struct live *live;
	size_t n_live;
};

static int on_report(void *arg, const void *reply)
{
	const struct report_reply *r = reply;
	struct report *report = arg;
	struct cli *cli = report->cli;
	FILE *out = cli->out;
	size_t i, len;

	report->live = mem_array(r->workers.n, sizeof(*report->live));
	for (i = 0; i < r->workers.n; i++)
		if (r->workers.at[i].live)
			report->live[report->n_live++] =
				(struct live){ r->workers.at[i].id, i };
	if (cli->json)
		return 0;
	cli->out = open_memstream(&report->text, &len);
	if (!cli->out)
		abort();
	print_report(cli, r);
	fclose(cli->out);
	cli->out = out;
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
	for (i = 0; i < r->copies.n; i++) {
		char *text = replicas_text(r->copies.at[i]);

		fprintf(a->report->cli->out, "%-12s%s\n",
			"copies:", TEXT_PATH(text));
		free(text);
	}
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

/* Shows the verdict and the masters, and returns them as a JSON object with
 * --json.  That works without a leader too. */
static json_t *report_begin(struct cli *cli, const struct cli_health *h)
{
	json_t *master;
	size_t i;

	if (cli->json)
		return json_pack("{s:O, s:O}", "health", h->health, "masters",
				 h->masters);
	cli_health_print(cli, h->health, "health:     ", "reason:     ");
	json_array_foreach (h->masters, i, master)
		print_master(cli, master);
	return NULL;
}

int cmd_report(struct cli *cli, int argc, char **argv)
{
	struct report report = { .cli = cli };
	struct cli_health h;
	int status = job_choose(cli, argc ? argv[0] : NULL);

	if (status)
		return status;
	cli->wait_ms = WAIT_MS;
	cli_health_ask(cli, client_report(), on_report, &report, &h);
	if (h.health)
		report.json = report_begin(cli, &h);
	if (h.report) {
		if (report.json)
			json_object_update_missing(report.json, h.report);
		else
			fputs(report.text, cli->out);
		if (cli_flag(cli, 'l'))
			report.n_live = 0;
		status = ask_workers(&report) ? CLI_PARTLY : CLI_DONE;
	} else {
		fflush(cli->out);
		status = cli_failed(cli);
		if (report.json)
			json_object_set_new(
				report.json, "error",
				text_json(cli->failure.msg,
					  strlen(cli->failure.msg)));
	}
	if (report.json)
		cli_print_json(cli, report.json);
	cli_health_close(&h);
	free(report.live);
	free(report.text);
	return status;
}
