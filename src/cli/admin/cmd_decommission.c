/*
 * Implements `admin decommission`, `recommission` and `rebalance`.
 *
 * Decommissioning copies a worker's data to other workers so that it can be
 * stopped, and recommissioning returns it to service.  Rebalancing moves cached
 * blocks to the workers that hashing assigns them to.  The master directs the
 * copying; these commands start it and poll its progress.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "cli/text.h"

#define POLL_MS 500
#define STUCK_MS \
	15000 /* give up after three rounds of copying without progress */

struct drain_progress {
	struct cli *cli;
	uint32_t worker; /* the worker being drained; 0 when rebalancing */
	bool live;       /* whether that worker is live */
	bool decommissioned;
	uint64_t epoch; /* changes with the set of workers */
	struct replication_reply last;
};

static int on_workers(void *arg, const void *reply)
{
	const struct workers_reply *r = reply;
	struct drain_progress *l = arg;
	size_t i;

	l->epoch = r->epoch;
	l->live = l->decommissioned = false;
	for (i = 0; i < r->workers.n; i++)
		if (r->workers.at[i].id == l->worker) {
			l->live = r->workers.at[i].live;
			l->decommissioned = r->workers.at[i].decommissioned;
		}
	return 0;
}

static int on_replication(void *arg, const void *reply)
{
	struct drain_progress *l = arg;

	l->last = *(const struct replication_reply *)reply;
	return 0;
}

static void print_left(struct cli *cli, const char *what, uint64_t files,
		       uint64_t bytes, uint64_t *printed)
{
	char size[32];

	if (cli->json || files == *printed)
		return;
	*printed = files;
	text_size(size, sizeof(size), bytes);
	fprintf(cli->errors, "%llu files, %s %s\n", (unsigned long long)files,
		size, what);
}

static void pause_ms(unsigned ms)
{
	const struct timespec t = { ms / 1000, ms % 1000 * 1000000L };

	nanosleep(&t, NULL);
}

/* Polls the progress.  The reply is discarded if the epoch has changed, because
 * a worker that is down appears to have nothing to drain.  Rebalancing (`rate`
 * > 0) is then requested again, because a new leader does not know about it. */
static int poll_progress(struct drain_progress *l, uint64_t rate)
{
	const uint64_t epoch = l->epoch;
	int rv = cli_call(l->cli, client_replication(), on_replication, l);

	if (!rv)
		rv = cli_call(l->cli, client_workers(), on_workers, l);
	if (rv || l->epoch == epoch)
		return rv;
	l->last = (struct replication_reply){ 0 };
	return rate ? cli_call(l->cli, client_rebalance(rate), NULL, NULL) : 0;
}

/* Waits until the worker holds no data that stopping it would lose: files being
 * written, or the only replica of unpersisted files.  Returns an exit status.
 */
static int await_unpersisted(struct drain_progress *l)
{
	const struct replication_reply *r = &l->last;
	uint64_t printed = 0, stuck_ms = 0, open = 0;
	bool stuck;

	for (;; pause_ms(POLL_MS)) {
		if (poll_progress(l, 0))
			return cli_failed(l->cli);
		if (!r->unpersisted_files && !r->open_drafts)
			return CLI_DONE;
		if (r->unpersisted_files)
			print_left(l->cli,
				   "are unpersisted and only on this worker",
				   r->unpersisted_files, r->unpersisted_bytes,
				   &printed);
		else if (r->open_drafts != open && !l->cli->json)
			fprintf(l->cli->errors,
				"%llu files are being written on this worker\n",
				(unsigned long long)r->open_drafts);
		stuck = r->unpersisted_failed == r->unpersisted_files &&
			r->open_drafts >= open;
		open = r->open_drafts;
		stuck_ms = stuck ? stuck_ms + POLL_MS : 0;
		if (stuck_ms > STUCK_MS)
			break;
	}
	if (r->unpersisted_files)
		cli_fail(l->cli,
			 "worker %u must not be stopped: %llu files are not "
			 "persisted and cannot be copied to another worker; "
			 "free space on the other workers, or run `acached fs "
			 "persist`",
			 l->worker, (unsigned long long)r->unpersisted_files);
	else
		cli_fail(l->cli,
			 "worker %u must not be stopped: %llu files are being "
			 "written on it; run this command again when they are "
			 "closed",
			 l->worker, (unsigned long long)r->open_drafts);
	return CLI_PARTLY;
}

/* Waits until `worker` is drained or, if `rate` is not 0, until rebalancing has
 * finished.  Gives up if copying is stuck.  Returns an exit status. */
static int await_copies(struct cli *cli, uint32_t worker, uint64_t rate)
{
	struct drain_progress l = { .cli = cli, .worker = worker };
	const bool moves = rate > 0;
	uint64_t printed = 0, files, bytes, stuck = 0;
	int rv;

	for (;;) {
		if (poll_progress(&l, rate))
			return cli_failed(cli);
		if (!moves &&
		    (l.last.unpersisted_files || l.last.open_drafts)) {
			rv = await_unpersisted(&l);
			if (rv)
				return rv;
		}
		if (!moves && cli_flag(cli, 'u')) {
			l.last.settled = l.last.looked;
			l.last.retire_files = l.last.failed = 0;
		}
		files = moves ? l.last.move_files : l.last.retire_files;
		bytes = moves ? l.last.move_bytes : l.last.retire_bytes;
		if (l.last.settled && !moves && !l.live) {
			cli_fail(cli,
				 "worker %u is decommissioned, but it is not "
				 "running: data that only this worker holds "
				 "could not be copied",
				 worker);
			return CLI_PARTLY;
		}
		if (l.last.settled && !files)
			return CLI_DONE;
		if (!moves && files && l.last.drain_waits)
			print_left(
				cli, "are being rebalanced first, to make room",
				l.last.move_files, l.last.move_bytes, &printed);
		else if (!l.last.settled && l.last.looked)
			print_left(cli,
				   moves ? "are not on their home workers"
					 : "are only on this worker",
				   files, bytes, &printed);
		stuck = l.last.failed && l.last.failed >= files ? stuck + 1 : 0;
		if (stuck * POLL_MS > STUCK_MS) {
			fprintf(cli->errors,
				"%llu files cannot be copied: check that the "
				"other workers have free space, also within "
				"their share of a quota\n",
				(unsigned long long)files);
			return CLI_PARTLY;
		}
		pause_ms(POLL_MS);
	}
}

static int parse_worker(struct cli *cli, const char *text, uint32_t *id)
{
	const char *number = strncmp(text, "worker:", 7) ? text : text + 7;
	unsigned long n;
	char *end;

	errno = 0;
	n = strtoul(number, &end, 10);
	if (errno || *end || end == number || *number == '-' || !n ||
	    n > UINT32_MAX)
		return cli_misuse(cli,
				  "\"%s\" is not a worker ID; `acached admin "
				  "report` lists the IDs",
				  text);
	*id = (uint32_t)n;
	return CLI_DONE;
}

static int decommission(struct cli *cli, const char *worker, bool back)
{
	struct drain_progress now = { 0 };
	uint32_t id = 0;
	int rv = parse_worker(cli, worker, &id);

	if (rv)
		return rv;
	/* Scripts poll with -u, and a new record would restart the count. */
	now.worker = id;
	if (!back && cli_flag(cli, 'u') &&
	    cli_call(cli, client_workers(), on_workers, &now))
		return cli_failed(cli);
	if (!now.decommissioned &&
	    cli_call(cli, client_decommission(id, back), NULL, NULL))
		return cli_failed(cli);
	if (!back && !cli_flag(cli, 'n'))
		rv = await_copies(cli, id, 0);
	if (rv)
		return rv;
	if (cli->json)
		cli_print_json(cli, json_pack("{s:i, s:b}", "worker", (int)id,
					      "decommissioned", !back));
	else
		fprintf(cli->out, "worker %u %s\n", id,
			back                 ? "is back in service"
			: cli_flag(cli, 'n') ? "is being drained"
			: cli_flag(cli, 'u') ? "may be stopped: no unpersisted "
					       "data depends on it"
					     : "may be stopped: other workers "
					       "hold all of its data");
	return CLI_DONE;
}

int cmd_decommission(struct cli *cli, int, char **argv)
{
	return decommission(cli, argv[0], false);
}

int cmd_recommission(struct cli *cli, int, char **argv)
{
	return decommission(cli, argv[0], true);
}

int cmd_rebalance(struct cli *cli, int, char **)
{
	const char *text = cli_flag_value(cli, 'r');
	uint64_t rate = UINT64_C(100) << 20;
	int rv = CLI_DONE;

	if (text && (text_parse_size(text, &rate) || !rate))
		return cli_misuse(cli,
				  "--rate %s: expected a positive number of "
				  "bytes per second, such as 100M",
				  text);
	if (cli_flag(cli, 's'))
		rate = 0;
	if (cli_call(cli, client_rebalance(rate), NULL, NULL))
		return cli_failed(cli);
	if (rate && !cli_flag(cli, 'n'))
		rv = await_copies(cli, 0, rate);
	if (rv)
		return rv;
	if (cli->json)
		cli_print_json(cli,
			       json_pack("{s:b}", "rebalancing", rate > 0));
	else if (!rate)
		fprintf(cli->out, "rebalancing has stopped\n");
	else if (cli_flag(cli, 'n'))
		fprintf(cli->out, "rebalancing has started\n");
	else
		fprintf(cli->out,
			"all cached blocks are on their home workers\n");
	return CLI_DONE;
}
