/* `admin journal dump` prints the entries of the journal, `fs leader` the
 * address of the master that leads. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/text.h"

static int on_leader(void *arg, const void *reply)
{
	const struct leader_reply *r = reply;
	struct cli *cli = arg;

	if (cli->json)
		cli_print_json(cli, json_pack("{s:o}", "leader",
					      TEXT_JSON(r->address)));
	else
		fprintf(cli->out, "%s\n", TEXT_SHOWN(r->address));
	return 0;
}

int cmd_leader(struct cli *cli, int, char **)
{
	return cli_call(cli, client_leader(), on_leader, cli) ? cli_failed(cli)
							      : CLI_DONE;
}

struct dump {
	struct cli *cli;
	uint64_t after;
	bool more;
};

static int on_dump(void *arg, const void *reply)
{
	const struct journal_dump_reply *r = reply;
	struct dump *d = arg;
	json_t *record;
	size_t i;

	for (i = 0; i < r->records.n; i++) {
		const schema_str *line = &r->records.at[i];

		if (!d->cli->json) {
			fprintf(d->cli->out, "%s\n", TEXT_SHOWN(*line));
			continue;
		}
		record = json_loadb(line->ptr, line->len,
				    JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
		cli_print_item(d->cli, record ? record : TEXT_JSON(*line));
	}
	d->after = r->last;
	d->more = r->more;
	return 0;
}

int cmd_journal(struct cli *cli, int, char **argv)
{
	struct dump d = { .cli = cli, .more = true };
	const char *after = cli_flag_value(cli, 'a');
	char *end = NULL;
	int rv = 0;

	if (strcmp(argv[0], "dump") != 0)
		return cli_misuse(cli, "expected dump, not \"%s\"", argv[0]);
	d.after = after ? strtoull(after, &end, 10) : 0;
	if (after && (!after[0] || *end))
		return cli_misuse(cli, "--after %s: expected a number", after);
	while (d.more && !rv)
		rv = cli_call(cli, client_journal(d.after), on_dump, &d);
	if (rv && !cli->n_items)
		return cli_failed(cli);
	return cli_end_items(cli, rv ? cli_failed(cli) : CLI_DONE);
}
