/*
 * Implements `fs persist`, which writes unpersisted files to their storage and
 * waits until that is done.
 */

#include <errno.h>
#include <string.h>

#include "cli/commands.h"
#include "cli/deferred_wait.h"
#include "cli/persist_wait.h"
#include "cli/text.h"

struct persist_command {
	struct cli *cli;
	uint64_t limit_ms, end_ms; /* for all paths together; 0: none */
};

static void print_partial(struct cli *cli, const char *path,
			  const struct unstored *u)
{
	if (!cli->json) {
		cli_tell_done(cli, "%s is persisted only in part", path);
		return;
	}
	cli_print_item(cli,
		       json_pack("{s:o, s:o}", "path",
				 text_json(path, strlen(path)),
				 "unpersisted_entries",
				 text_json_number(u->entries + u->waiting)));
}

static int release_removals(struct cli *cli, const char *path)
{
	struct client_operation op = client_persist(cli_at(path), true, 0);

	op.request.persist.release = true;
	return cli_call(cli, op, NULL, NULL);
}

static int persist_one(void *arg, const char *path)
{
	struct persist_command *p = arg;
	struct unstored unstored;
	unsigned failed = 0;
	bool refused;
	int rv = cli_connect(p->cli);

	if (rv)
		return rv;
	if (p->limit_ms && !p->end_ms)
		p->end_ms = loop_now_ms(p->cli->loop) + p->limit_ms;
	rv = deferred_wait(p->cli, path, p->end_ms, &failed);
	if (!rv && cli_flag(p->cli, 'r'))
		rv = release_removals(p->cli, path);
	if (!rv)
		rv = persist_wait(p->cli, path, true, p->end_ms);
	refused = rv == ERR_REFUSED;
	if (!rv || refused)
		rv = persist_report_unstored(p->cli, path, &unstored);
	if (!rv && failed)
		rv = deferred_wait_fail(p->cli, failed);
	if (rv)
		return rv;
	if (!refused && !unstored.entries && !unstored.waiting)
		cli_tell_done(
			p->cli,
			unstored.has_scratch
				? "%s has nothing to persist: with --scratch, "
				  "new files are never uploaded"
				: "%s is persisted",
			path);
	else if (refused || cli_flag(p->cli, 's'))
		rv = err_set(&p->cli->err, -EIO,
			     "%s is persisted only in part: resolve the "
			     "warnings, and run the command again",
			     path);
	else
		print_partial(p->cli, path, &unstored);
	return rv;
}

int cmd_persist(struct cli *cli, int argc, char **argv)
{
	const char *limit = cli_flag_value(cli, 't');
	struct persist_command p = { .cli = cli };

	if (limit && text_parse_time(limit, &p.limit_ms))
		return cli_misuse(
			cli,
			"--timeout %s: expected a duration such as 90s, 30m or "
			"12h, or a number of milliseconds",
			limit);
	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, persist_one, &p));
}
