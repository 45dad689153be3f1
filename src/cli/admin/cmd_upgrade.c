/* `admin upgrade` shows whether the cluster can be rolled back to the previous
 * release, and finalizes the upgrade. */

#include <errno.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/text.h"

struct upgrade_command {
	struct cli *cli;
	bool finalized;
};

static json_t *upgrade_masters_json(const schema_str_array *masters)
{
	json_t *list = json_array();

	for (size_t i = 0; i < masters->n; i++)
		json_array_append_new(list, TEXT_JSON(masters->at[i]));
	return list;
}

static void upgrade_print(FILE *out, const struct upgrade_reply *r)
{
	fprintf(out, "format %u: %s\n", r->format,
		r->finalized
			? "finalized; masters of 0.2.0 cannot read it"
			: "not finalized; a rollback to 0.2.0 is possible");
	for (size_t i = 0; i < r->older.n; i++)
		fprintf(out, "master %s runs an older release\n",
			TEXT_SHOWN(r->older.at[i]));
	for (size_t i = 0; i < r->silent.n; i++)
		fprintf(out, "master %s has not reported its release\n",
			TEXT_SHOWN(r->silent.at[i]));
}

static int upgrade_on_reply(void *arg, const void *reply)
{
	const struct upgrade_reply *r = reply;
	struct upgrade_command *c = arg;

	c->finalized = r->finalized;
	if (c->cli->json)
		cli_print_json(
			c->cli,
			json_pack("{s:i, s:b, s:o, s:o}", "format",
				  (int)r->format, "finalized", r->finalized,
				  "older", upgrade_masters_json(&r->older),
				  "silent", upgrade_masters_json(&r->silent)));
	else
		upgrade_print(c->cli->out, r);
	return 0;
}

int cmd_upgrade(struct cli *cli, int argc, char **argv)
{
	const char *action = argc ? argv[0] : "status";
	const bool finalize = strcmp(action, "finalize") == 0;
	struct upgrade_command c = { .cli = cli };
	int rv;

	if (!finalize && strcmp(action, "status") != 0)
		return cli_misuse(
			cli, "expected status or finalize, not \"%s\"", action);
	rv = cli_call(cli, client_upgrade(finalize), upgrade_on_reply, &c);
	if (rv == -EOPNOTSUPP)
		rv = err_set(&cli->err, rv,
			     "the leader runs an older release: upgrade all "
			     "masters first");
	else if (!rv && finalize && !c.finalized)
		rv = err_set(&cli->err, -EOPNOTSUPP,
			     "the upgrade was not finalized, because not all "
			     "masters run this release: upgrade and start "
			     "them, or remove them from the quorum");
	return rv ? cli_failed(cli) : CLI_DONE;
}
