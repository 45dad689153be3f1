/* Implements `fsadmin report [summary|capacity|ufs]`, with the labels and
 * columns that scripts for Alluxio parse. */

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "cli/alluxio/dialect.h"
#include "cli/health.h"
#include "cli/text.h"
#include "runtime/system/clock.h"

enum { OPT_LIVE = 500, OPT_LOST, OPT_DECOMMISSIONED, OPT_WORKERS };

#define TIERS      ARRAY_SIZE(tier_names)
#define NAME_WIDTH 16

/* Bytes for each tier, and their sums at index TIERS. */
struct report_space {
	uint64_t capacity[TIERS + 1], used[TIERS + 1];
};

static void report_add_worker(struct report_space *s,
			      const struct worker_info *w)
{
	s->capacity[TIERS] += w->capacity;
	s->used[TIERS] += w->used;
	for (size_t i = 0; i < w->tiers.n; i++)
		for (size_t t = 0; t < TIERS; t++) {
			const schema_str name = text_str(tier_names[t].name);

			if (!schema_str_same(&w->tiers.at[i].name, &name))
				continue;
			s->capacity[t] += w->tiers.at[i].capacity;
			s->used[t] += w->tiers.at[i].used;
		}
}

static unsigned report_percent(const struct report_space *s, size_t t)
{
	return s->capacity[t] ? (unsigned)(100.0 * (double)s->used[t] /
					   (double)s->capacity[t])
			      : 0;
}

static void report_print_sizes(FILE *out, const struct report_space *s,
			       const char *label, const uint64_t *bytes)
{
	char size[32];

	text_size(size, sizeof(size), bytes[TIERS]);
	fprintf(out, "    %s Capacity: %s\n", label, size);
	for (size_t t = 0; t < TIERS; t++) {
		text_size(size, sizeof(size), bytes[t]);
		if (s->capacity[t])
			fprintf(out, "        Tier: %s  Size: %s\n",
				tier_names[t].old, size);
	}
}

/* ---- summary ---- */

static int report_on_summary(void *arg, const void *reply)
{
	const struct report_reply *r = reply;
	const uint64_t up = r->uptime_ms / 1000;
	FILE *out = ((struct cli *)arg)->out;
	const char *address = "";
	struct report_space s = { 0 };
	char text[40];
	size_t live = 0;

	for (size_t i = 0; i < r->workers.n; i++)
		if (r->workers.at[i].live) {
			report_add_worker(&s, &r->workers.at[i]);
			live++;
		}
	for (size_t i = 0; i < r->addresses.n; i++)
		if (!*address || strncmp(address, "unix:", 5) == 0)
			address = TEXT_SHOWN(r->addresses.at[i]);
	fprintf(out, "acached cluster summary: \n    Master Address: %s\n",
		address);
	if (strchr(address, ':') && strncmp(address, "unix:", 5) != 0)
		fprintf(out, "    Rpc Port: %s\n", strrchr(address, ':') + 1);
	text_time(text, sizeof(text),
		  (clock_wall_ms() - r->uptime_ms) * 1000000);
	fprintf(out,
		"    Started: %s\n"
		"    Uptime: %" PRIu64 " day(s), %" PRIu64 " hour(s), %" PRIu64
		" minute(s), and %" PRIu64 " second(s)\n"
		"    Version: %s\n"
		"    Safe Mode: false\n"
		"    Zookeeper Enabled: false\n"
		"    Raft-based Journal: true\n"
		"    Live Workers: %zu\n"
		"    Lost Workers: %zu\n",
		text, up / 86400, up / 3600 % 24, up / 60 % 60, up % 60,
		TEXT_SHOWN(r->version), live, r->workers.n - live);
	report_print_sizes(out, &s, "Total", s.capacity);
	report_print_sizes(out, &s, "Used", s.used);
	text_size(text, sizeof(text),
		  s.capacity[TIERS] > s.used[TIERS]
			  ? s.capacity[TIERS] - s.used[TIERS]
			  : 0);
	fprintf(out, "    Free Capacity: %s\n", text);
	return 0;
}

static int report_summary(struct cli *cli)
{
	struct cli_health h;
	const int rv = cli_health_ask(cli, client_report(), report_on_summary,
				      cli, &h);

	if (h.health)
		cli_health_print(cli, h.health,
				 "    Health: ", "        Reason: ");
	cli_health_close(&h);
	return rv ? cli_failed(cli) : CLI_DONE;
}

/* ---- capacity ---- */

static bool report_is_selected(const struct cli *cli,
			       const struct worker_info *w)
{
	const char *hosts = cli_flag_value(cli, OPT_WORKERS);
	char *list, *host;
	bool found;

	if ((cli_flag(cli, OPT_LIVE) && !w->live) ||
	    (cli_flag(cli, OPT_LOST) && w->live) ||
	    (cli_flag(cli, OPT_DECOMMISSIONED) && !w->decommissioned))
		return false;
	if (!hosts)
		return true;
	list = mem_printf(",%s,", hosts);
	host = mem_printf(",%s,", TEXT_SHOWN(w->host));
	found = strcasestr(list, host);
	free(host);
	free(list);
	return found;
}

static const char *report_state(const struct worker_info *w)
{
	if (!w->live)
		return "LOST";
	return w->decommissioned ? "DECOMMISSIONED" : "ACTIVE";
}

/* Returns whether the table has a column for tier `t`.  The sum has one unless
 * there is exactly one tier. */
static bool report_has_column(const struct report_space *all, size_t t)
{
	size_t n = 0;

	for (size_t i = 0; i < TIERS; i++)
		n += all->capacity[i] > 0;
	return t == TIERS ? n != 1 : all->capacity[t] > 0;
}

/* Prints the sum and then the tiers: their names if `s` is NULL. */
static void report_print_cells(FILE *out, const struct report_space *all,
			       const struct report_space *s, bool used)
{
	char size[32], cell[48];
	int padding = 0;

	for (size_t i = 0, t = TIERS; i <= TIERS; t = i++) {
		if (!report_has_column(all, t))
			continue;
		if (s)
			text_size(size, sizeof(size),
				  used ? s->used[t] : s->capacity[t]);
		else
			strcpy(size, t < TIERS ? tier_names[t].old : "Total");
		if (s && used)
			snprintf(cell, sizeof(cell), "%s (%u%%)", size,
				 report_percent(s, t));
		else
			strcpy(cell, size);
		fprintf(out, "%*s%s", padding, "", cell);
		padding = strlen(cell) < 16 ? 17 - (int)strlen(cell) : 1;
	}
	fputc('\n', out);
}

static void report_print_worker(struct cli *cli, const struct worker_info *w,
				const struct report_space *all, int width)
{
	const uint64_t now = clock_wall_ms();
	const uint64_t silent_s = now > w->last_heartbeat_ms
					  ? (now - w->last_heartbeat_ms) / 1000
					  : 0;
	struct report_space s = { 0 };

	if (cli->json) {
		cli_print_item(cli, json_pack("{s:I, s:o, s:s, s:I, s:I}", "id",
					      (json_int_t)w->id, "host",
					      TEXT_JSON(w->host), "state",
					      report_state(w), "capacity",
					      (json_int_t)w->capacity, "used",
					      (json_int_t)w->used));
		return;
	}
	report_add_worker(&s, w);
	fprintf(cli->out, "%-*s %-15s %-16" PRIu64 " %-13s ", width,
		TEXT_SHOWN(w->host), report_state(w), silent_s, "capacity");
	report_print_cells(cli->out, all, &s, false);
	fprintf(cli->out, "%*s%-13s ", width + 34, "", "used");
	report_print_cells(cli->out, all, &s, true);
}

static void report_print_head(struct cli *cli, const struct report_space *all,
			      int width)
{
	const unsigned percent = report_percent(all, TIERS);

	fprintf(cli->out, "Capacity information for %s workers: \n",
		cli_flag(cli, OPT_WORKERS)          ? "specified"
		: cli_flag(cli, OPT_LIVE)           ? "live"
		: cli_flag(cli, OPT_LOST)           ? "lost"
		: cli_flag(cli, OPT_DECOMMISSIONED) ? "decommissioned"
						    : "all");
	report_print_sizes(cli->out, all, "Total", all->capacity);
	report_print_sizes(cli->out, all, "Used", all->used);
	fprintf(cli->out,
		"    Used Percentage: %u%%\n    Free Percentage: %u%%\n\n"
		"%-*s %-15s %-16s %-13s ",
		percent, percent < 100 ? 100 - percent : 0, width,
		"Worker Name", "State", "Last Heartbeat", "Storage");
	report_print_cells(cli->out, all, NULL, false);
}

static int report_on_capacity(void *arg, const void *reply)
{
	const schema_worker_info_array *workers =
		&((const struct workers_reply *)reply)->workers;
	const struct worker_info *w, *end = workers->at + workers->n;
	struct report_space all = { 0 };
	struct cli *cli = arg;
	int width = NAME_WIDTH;
	bool any = false;

	for (w = workers->at; w < end; w++) {
		if (!report_is_selected(cli, w))
			continue;
		any = true;
		report_add_worker(&all, w);
		if ((int)w->host.len > width)
			width = (int)w->host.len;
	}
	if (!cli->json && any)
		report_print_head(cli, &all, width);
	else if (!cli->json)
		fputs("No workers found.\n", cli->out);
	for (w = workers->at; w < end; w++)
		if (report_is_selected(cli, w))
			report_print_worker(cli, w, &all, width);
	return cli_end_items(cli, CLI_DONE);
}

static int report_run(struct cli *cli, int argc, char **argv)
{
	const char *what = argc ? argv[0] : "summary";
	int rv;

	if (strcasecmp(what, "capacity") == 0) {
		rv = cli_call(cli, client_workers(), report_on_capacity, cli);
		return rv ? cli_failed(cli) : CLI_DONE;
	}
	if (cli->n_values)
		return cli_misuse(cli, "--%s applies only to capacity",
				  cli->values[0].flag->name);
	if (strcasecmp(what, "ufs") == 0) {
		if (!cli->json && cli_connect(cli) == 0)
			fputs("acached under storage system information:\n",
			      cli->out);
		return cmd_mount(cli, 0, argv);
	}
	if (strcasecmp(what, "summary") != 0)
		return cli_misuse(cli,
				  "expected summary, capacity, ufs or metrics, "
				  "not \"%s\"",
				  what);
	return cli->json ? cmd_report(cli, 0, argv) : report_summary(cli);
}

static const struct cli_flag report_flags[] = {
	{ OPT_LIVE, "live", NULL, "with capacity, show only live workers" },
	{ OPT_LOST, "lost", NULL, "with capacity, show only lost workers" },
	{ OPT_DECOMMISSIONED, "decommissioned", NULL,
	  "with capacity, show only decommissioned workers" },
	{ OPT_WORKERS, "workers", "HOST[,HOST...]",
	  "with capacity, show only the workers on these hosts" },
	{ 0 },
};

const struct cli_command alluxio_report_command = {
	.group = "fsadmin",
	.name = "report",
	.synopsis = "[summary|capacity|ufs|metrics]",
	.summary = "show the cluster in the format of Alluxio",
	.details = "summary (the default) shows the leader, the total capacity "
		   "and the health of the cluster. capacity shows each worker, "
		   "ufs lists the mounts, and metrics runs `acached admin "
		   "metrics`.",
	.flags = report_flags,
	.max_args = 1,
	.run = report_run,
};
