/* `admin upgrade` shows whether the cluster can be rolled back to the previous
 * release, and finalizes the upgrade. */

#include <errno.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/text.h"
#include "wire/format.h"

struct upgrade_command {
	struct cli *cli;
	bool finalized, leader_is_older;
};

static json_t *upgrade_masters_json(const schema_str_array *masters)
{
	json_t *list = json_array();

	for (size_t i = 0; i < masters->n; i++)
		json_array_append_new(list, TEXT_JSON(masters->at[i]));
	return list;
}

/* Whether neither the leader nor this command knows a later format. */
static bool upgrade_is_finalized(const struct upgrade_reply *r)
{
	return r->format >= r->newest && r->format >= FORMAT_NEWEST;
}

static void upgrade_print(FILE *out, const struct upgrade_reply *r)
{
	const struct format_step *next = format_next_step(r->format);

	if (upgrade_is_finalized(r))
		fprintf(out,
			"format %u: finalized; masters of %s cannot read it\n",
			r->format, format_last_step(r->format)->old_release);
	else
		fprintf(out, "format %u: not finalized\n", r->format);
	if (next)
		fprintf(out,
			"a rollback to %s is possible until `acached admin "
			"upgrade finalize` switches to the next format%s\n",
			next->old_release,
			r->format < FORMAT_SERVED
				? ", or a master of release " PACKAGE_VERSION
				  " leads"
				: "");
	if (r->newest < FORMAT_NEWEST)
		fputs("the leader runs an older release\n", out);
	if (r->newest > FORMAT_NEWEST)
		fputs("the leader runs a newer release; use its command to "
		      "finalize\n",
		      out);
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
	const struct format_step *next = format_next_step(r->format);
	struct upgrade_command *c = arg;

	c->finalized = r->format >= FORMAT_NEWEST;
	c->leader_is_older = r->newest < FORMAT_NEWEST;
	if (c->cli->json)
		cli_print_json(
			c->cli,
			json_pack("{s:i, s:b, s:s?, s:o, s:o}", "format",
				  (int)r->format, "finalized",
				  upgrade_is_finalized(r), "rollback_to",
				  next ? next->old_release : NULL, "older",
				  upgrade_masters_json(&r->older), "silent",
				  upgrade_masters_json(&r->silent)));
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
	if (finalize && c.leader_is_older)
		rv = err_set(&cli->err, -EOPNOTSUPP,
			     "the leader runs an older release: upgrade all "
			     "masters first");
	else if (!rv && finalize && !c.finalized)
		rv = err_set(&cli->err, -EOPNOTSUPP,
			     "the upgrade was not finalized, because not all "
			     "masters run this release: upgrade and start "
			     "them, or remove them from the quorum");
	return rv ? cli_failed(cli) : CLI_DONE;
}
