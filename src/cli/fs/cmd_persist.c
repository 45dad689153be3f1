/* `fs persist` waits until under-storage has what was written. */

#include <string.h>

#include "cli/commands.h"
#include "cli/persist_wait.h"
#include "cli/text.h"

struct persist {
	struct cli *cli;
	uint64_t limit_ms, end_ms; /* for all paths together; 0: none */
};

static void tell_partly(struct cli *cli, const char *path,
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

static int persist_one(void *arg, const char *path)
{
	struct persist *p = arg;
	struct unstored unstored;
	int rv = cli_connect(p->cli);

	if (rv)
		return rv;
	if (p->limit_ms && !p->end_ms)
		p->end_ms = loop_now_ms(p->cli->loop) + p->limit_ms;
	rv = persisting_wait(p->cli, path, true, p->end_ms);
	if (!rv)
		rv = persisting_name_unstored(p->cli, path, &unstored);
	if (!rv && (unstored.entries || unstored.waiting))
		tell_partly(p->cli, path, &unstored);
	else if (!rv)
		cli_tell_done(p->cli, "%s is persisted", path);
	return rv;
}

int cmd_persist(struct cli *cli, int argc, char **argv)
{
	const char *limit = cli_flag_value(cli, 't');
	struct persist p = { .cli = cli };

	if (limit && text_parse_time(limit, &p.limit_ms))
		return cli_misuse(cli,
				  "--timeout %s: want a time such as 90s, 30m, "
				  "12h, or a number of milliseconds",
				  limit);
	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, persist_one, &p));
}
