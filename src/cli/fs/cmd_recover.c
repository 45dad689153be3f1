/*
 * Implements `fs recover`, which lists lost changes and those held behind them,
 * and after a confirmation returns their paths to the state of the storage.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/kept_name.h"
#include "cli/commands.h"
#include "cli/text.h"

/* An upload of a lost worker may take effect until its fencing lease ends. */
enum { RETRY_MS = 500, RETRIES = 120 };

static const struct {
	const char *name, *effect;
} kinds[RECOVERED_KINDS] = {
	[RECOVERED_LOST] = { "lost",
			     "gives way to its stored version, if any" },
	[RECOVERED_REMOVAL] = { "removed", "the held removal is undone" },
	[RECOVERED_RENAME] = { "renamed", "the held rename is undone" },
	[RECOVERED_KEPT] = { "kept", "becomes " KEPT_PATTERN },
	[RECOVERED_DROPPED] = { "dropped", "the earlier loss is acknowledged" },
};

struct recover_command {
	struct cli *cli;
	char *path;
	json_t *json;
	uint64_t lost, total;
};

static int on_listed(void *arg, const void *reply)
{
	const struct recover_reply *r = reply;
	struct recover_command *c = arg;
	json_t *changes = json_array();

	for (size_t i = 0; i < r->counts.n && i < RECOVERED_KINDS; i++) {
		json_object_set_new(c->json, kinds[i].name,
				    text_json_number(r->counts.at[i]));
		c->total += r->counts.at[i];
	}
	c->lost = r->counts.n ? r->counts.at[RECOVERED_LOST] : 0;
	for (size_t i = 0; i < r->paths.n && i < r->kinds.n; i++) {
		const schema_bytes path = r->paths.at[i];
		const uint32_t kind = r->kinds.at[i];

		if (kind >= RECOVERED_KINDS)
			continue;
		json_array_append_new(changes,
				      json_pack("{s:o, s:s}", "path",
						text_json(path.ptr, path.len),
						"kind", kinds[kind].name));
		if (!c->cli->json)
			fprintf(c->cli->out, "%-8s %s: %s\n", kinds[kind].name,
				TEXT_SHOWN(path), kinds[kind].effect);
	}
	json_object_set_new(c->json, "changes", changes);
	json_object_set_new(c->json, "expected_back",
			    text_json_number(r->expected));
	if (!c->cli->json && c->total > r->paths.n)
		fprintf(c->cli->out, "and %" PRIu64 " more\n",
			c->total - r->paths.n);
	if (r->expected)
		cli_warn(c->cli,
			 "%" PRIu64
			 " LOST files are left alone, because their workers "
			 "may be restarting: if they are gone, run `acached "
			 "admin removeWorker` first",
			 r->expected);
	return 0;
}

static int recover_call(struct recover_command *c, bool confirm)
{
	for (unsigned i = 0;; i++) {
		const int rv = cli_call(
			c->cli, client_recover(c->path, confirm, c->lost),
			confirm ? NULL : on_listed, c);

		if (rv != -EBUSY || i == RETRIES)
			return rv;
		cli_wait(c->cli, RETRY_MS);
	}
}

static int recover_run(struct recover_command *c)
{
	struct cli *cli = c->cli;
	int rv = recover_call(c, false);
	const bool changes = c->total && !cli_flag(cli, 'n');

	if (!rv && !c->total) /* reports a mistyped path */
		rv = cli_call(cli, client_stat(c->path, false), NULL, NULL);
	if (!rv && changes)
		rv = cli_confirm(cli,
				 "%s: this gives up the listed changes, even "
				 "if their workers return",
				 c->path);
	if (!rv && changes)
		rv = recover_call(c, true);
	if (rv)
		return cli_failed_at(cli, c->path);
	json_object_set_new(c->json, "recovered", json_boolean(changes));
	if (cli->json)
		return cli_print_json(cli, json_incref(c->json));
	if (changes)
		cli_tell_done(cli, "%s is recovered", c->path);
	else if (!c->total)
		cli_tell_done(cli, "%s has nothing to recover", c->path);
	return CLI_DONE;
}

int cmd_recover(struct cli *cli, int, char **argv)
{
	struct recover_command c = { .cli = cli };
	int status;

	if (!*argv[0])
		return cli_check_named(cli, argv[0]);
	if (cli_path(cli, argv[0], &c.path))
		return cli_failed_at(cli, argv[0]);
	c.json = json_pack("{s:o}", "path", text_json(c.path, strlen(c.path)));
	status = recover_run(&c);
	json_decref(c.json);
	free(c.path);
	return status;
}
