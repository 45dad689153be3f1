/*
 * Implements `admin removeWorker`, which takes lost workers off the list.
 *
 * The masters record a removal as a decommission, which every release can read:
 * a decommissioned worker that is not live counts as removed.
 */

#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/health.h"
#include "cli/text.h"
#include "show/cluster.h"

static int remove_on_report(void *arg, const void *reply)
{
	*(json_t **)arg = report_json(reply);
	return 0;
}

static uint32_t worker_id(const json_t *worker)
{
	return (uint32_t)json_integer_value(json_object_get(worker, "id"));
}

static bool worker_is_live(const json_t *worker)
{
	return json_is_true(json_object_get(worker, "live"));
}

/* Returns 0 if `word` is not an ID. */
static uint32_t remove_parse_id(const char *word)
{
	const char *digits = strncmp(word, "worker:", 7) ? word : word + 7;

	if (strlen(digits) > 9 || digits[strspn(digits, "0123456789")])
		return 0;
	return (uint32_t)strtoul(digits, NULL, 10);
}

static int remove_one(struct cli *cli, uint32_t id, json_t *removed)
{
	if (cli_call(cli, client_remove_worker(id), NULL, NULL))
		return cli_fail(cli, "worker %u: %s", id, cli->err.msg);
	json_array_append_new(removed, json_integer(id));
	if (!cli->json)
		fprintf(cli->out, "worker %u was removed\n", id);
	return CLI_DONE;
}

/* Removes the listed workers that are not live: those on `host`, or all if that
 * is NULL. */
static int remove_lost(struct cli *cli, const json_t *workers, const char *host,
		       json_t *removed)
{
	int status = CLI_DONE;
	bool found = false;
	json_t *w;
	size_t i;

	json_array_foreach (workers, i, w) {
		if (worker_is_live(w) ||
		    (host &&
		     strcmp(json_string_value(json_object_get(w, "host")),
			    host) != 0))
			continue;
		found = true;
		if (remove_one(cli, worker_id(w), removed))
			status = CLI_FAILED;
	}
	if (host && !found)
		return cli_fail(cli,
				"%s is neither a worker ID nor the host of a "
				"lost worker; "
				"`acached admin report` lists them",
				host);
	return status;
}

static int remove_by_id(struct cli *cli, const json_t *workers, uint32_t id,
			json_t *removed)
{
	json_t *w;
	size_t i;

	json_array_foreach (workers, i, w)
		if (worker_id(w) == id && worker_is_live(w))
			return cli_fail(cli,
					"worker %u is live: run `acached admin "
					"decommission %u`, "
					"and then stop it",
					id, id);
	return remove_one(cli, id, removed);
}

static void remove_warn_of_lost_files(struct cli *cli, const json_t *report)
{
	const char *lost = cli_health_reason(json_object_get(report, "health"),
					     "files_lost");

	if (lost)
		cli_warn(cli,
			 "%s; keep the cache directories of removed workers, "
			 "and start them again to get the data back",
			 TEXT_PATH(lost));
}

int cmd_remove_worker(struct cli *cli, int argc, char **argv)
{
	const bool all = cli_flag(cli, 'a');
	json_t *report = NULL, *workers, *removed;
	bool failed = false;
	size_t n;

	if (all == (argc > 0))
		return cli_misuse(cli,
				  "give either WORKER or --all-lost; "
				  "`acached admin report` lists the workers");
	for (int i = 0; i < argc; i++)
		if (!argv[i][0])
			return cli_misuse(cli, "WORKER must not be empty");
	if (cli_call(cli, client_report(), remove_on_report, &report))
		return cli_failed(cli);
	workers = json_object_get(report, "workers");
	removed = json_array();
	if (all)
		failed = remove_lost(cli, workers, NULL, removed);
	for (int i = 0; i < argc; i++) {
		const uint32_t id = remove_parse_id(argv[i]);

		failed |= id ? remove_by_id(cli, workers, id, removed)
			     : remove_lost(cli, workers, argv[i], removed);
	}
	n = json_array_size(removed);
	if (n)
		remove_warn_of_lost_files(cli, report);
	if (cli->json && (n || !failed))
		cli_print_json(cli, json_pack("{s:O}", "removed", removed));
	else if (!n && !failed)
		fputs("no worker is lost\n", cli->out);
	json_decref(removed);
	json_decref(report);
	return !failed ? CLI_DONE : n ? CLI_PARTLY : CLI_FAILED;
}
