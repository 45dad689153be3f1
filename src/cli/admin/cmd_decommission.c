/* `admin decommission` and `recommission` take a worker out of what is cached
 * and back, `admin rebalance` moves what is cached to where it belongs. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "cli/text.h"

#define LOOK_MS  500
#define STUCK_MS 15000 /* three times in a row nothing more was copied */

struct look {
	struct cli *cli;
	uint32_t worker; /* that is drained; 0: blocks are rebalanced */
	bool live;       /* that worker */
	uint64_t epoch;
	struct replication_reply last;
};

static int on_workers(void *arg, const void *reply)
{
	const struct workers_reply *r = reply;
	struct look *l = arg;
	size_t i;

	l->epoch = r->epoch;
	l->live = false;
	for (i = 0; i < r->workers.n; i++)
		l->live |= r->workers.at[i].id == l->worker &&
			   r->workers.at[i].live;
	return 0;
}

static int on_replication(void *arg, const void *reply)
{
	struct look *l = arg;

	l->last = *(const struct replication_reply *)reply;
	return 0;
}

static void print_left(struct cli *cli, const char *what, uint64_t files,
		       uint64_t bytes, uint64_t *said)
{
	char size[32];

	if (cli->json || files == *said)
		return;
	*said = files;
	text_size(size, sizeof(size), bytes);
	fprintf(cli->errors, "%llu files, %s %s\n", (unsigned long long)files,
		size, what);
}

static void pause_ms(unsigned ms)
{
	const struct timespec t = { ms / 1000, ms % 1000 * 1000000L };

	nanosleep(&t, NULL);
}

/* Asks how far it is.  That counts only while the workers stay the same: one
 * that is away has nothing to drain, and a new leader knows of no rebalancing.
 */
static int look_once(struct look *l, uint64_t rate)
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

/* What would be lost if the worker were stopped now comes before all else. */
static int await_unpersisted(struct look *l)
{
	const struct replication_reply *r = &l->last;
	uint64_t said = 0, stuck_ms = 0, open = 0;
	bool stuck;

	for (;; pause_ms(LOOK_MS)) {
		if (look_once(l, 0))
			return cli_failed(l->cli);
		if (!r->unpersisted_files && !r->open_drafts)
			return CLI_DONE;
		if (r->unpersisted_files)
			print_left(l->cli, "are only there, and not persisted",
				   r->unpersisted_files, r->unpersisted_bytes,
				   &said);
		else if (r->open_drafts != open && !l->cli->json)
			fprintf(l->cli->errors,
				"%llu files are being written there\n",
				(unsigned long long)r->open_drafts);
		stuck = r->unpersisted_failed == r->unpersisted_files &&
			r->open_drafts >= open;
		open = r->open_drafts;
		stuck_ms = stuck ? stuck_ms + LOOK_MS : 0;
		if (stuck_ms > STUCK_MS)
			break;
	}
	if (r->unpersisted_files)
		cli_fail(l->cli,
			 "worker %u must not be stopped: %llu files are not "
			 "persisted, and no other worker takes them; make room "
			 "there, or use `acached fs persist`",
			 l->worker, (unsigned long long)r->unpersisted_files);
	else
		cli_fail(l->cli,
			 "worker %u must not be stopped: %llu files are being "
			 "written there; ask again when they are closed",
			 l->worker, (unsigned long long)r->open_drafts);
	return CLI_PARTLY;
}

/* Until all is copied from `worker`, or moved at `rate`, or no more can be. */
static int await_copies(struct cli *cli, uint32_t worker, uint64_t rate)
{
	struct look l = { .cli = cli, .worker = worker };
	const bool moves = rate > 0;
	uint64_t said = 0, files, bytes, stuck = 0;
	int rv;

	for (;;) {
		if (look_once(&l, rate))
			return cli_failed(cli);
		if (!moves &&
		    (l.last.unpersisted_files || l.last.open_drafts)) {
			rv = await_unpersisted(&l);
			if (rv)
				return rv;
		}
		files = moves ? l.last.move_files : l.last.retire_files;
		bytes = moves ? l.last.move_bytes : l.last.retire_bytes;
		if (l.last.settled && !moves && !l.live) {
			cli_fail(
				cli,
				"worker %u is decommissioned, but it is not "
				"running: what only it has could not be copied",
				worker);
			return CLI_PARTLY;
		}
		if (l.last.settled && !files)
			return CLI_DONE;
		if (!l.last.settled && l.last.looked)
			print_left(cli,
				   moves ? "are not at home" : "are only there",
				   files, bytes, &said);
		stuck = l.last.failed && l.last.failed >= files ? stuck + 1 : 0;
		if (stuck * LOOK_MS > STUCK_MS) {
			fprintf(cli->errors,
				"%llu files cannot be copied: is there room on "
				"the other workers?\n",
				(unsigned long long)files);
			return CLI_PARTLY;
		}
		pause_ms(LOOK_MS);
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
		return cli_misuse(
			cli,
			"not the id of a worker: \"%s\"; admin report "
			"names them",
			text);
	*id = (uint32_t)n;
	return CLI_DONE;
}

static int decommission(struct cli *cli, const char *worker, bool back)
{
	uint32_t id = 0;
	int rv = parse_worker(cli, worker, &id);

	if (rv)
		return rv;
	if (cli_call(cli, client_decommission(id, back), NULL, NULL))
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
			back ? "caches again"
			: cli_flag(cli, 'n')
				? "is being emptied"
				: "may be stopped: others have what it has");
	return CLI_DONE;
}

int cmd_decommission(struct cli *cli, int argc ATTR_UNUSED, char **argv)
{
	return decommission(cli, argv[0], false);
}

int cmd_recommission(struct cli *cli, int argc ATTR_UNUSED, char **argv)
{
	return decommission(cli, argv[0], true);
}

int cmd_rebalance(struct cli *cli, int argc ATTR_UNUSED,
		  char **argv ATTR_UNUSED)
{
	const char *text = cli_flag_value(cli, 'r');
	uint64_t rate = UINT64_C(100) << 20;
	int rv = CLI_DONE;

	if (text && (text_parse_size(text, &rate) || !rate))
		return cli_misuse(cli, "no rate: \"%s\"", text);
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
		fprintf(cli->out, "no more is moved\n");
	else if (cli_flag(cli, 'n'))
		fprintf(cli->out, "what is cached is being moved\n");
	else
		fprintf(cli->out, "what is cached is where it belongs\n");
	return CLI_DONE;
}
