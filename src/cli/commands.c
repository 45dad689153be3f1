/*
 * Looks up commands in the tables of `acached fs` (commands_fs.c) and
 * `acached admin` (commands_admin.c), and defines the options that all commands
 * share.
 */

#include "cli/commands.h"

#include <string.h>

#include "base/distance.h"

const struct cli_flag cli_common[] = {
	{ OPT_MASTER, "master", "ADDRESS[,ADDRESS...]",
	  "connect to the masters at these addresses" },
	{ OPT_STATE, "state", "DIR",
	  "use the cluster that runs in the state directory DIR" },
	{ OPT_CONFIG, "config", "FILE", "read the configuration from FILE" },
	{ OPT_TOKEN_FILE, "token-file", "FILE",
	  "authenticate with the token in FILE" },
	{ OPT_JSON, "json", NULL,
	  "print the result as JSON, unless it is the contents of files" },
	{ OPT_HELP, "help", NULL, "show this help" },
	{ 0 },
};

const struct cli_flag cli_no_flags[] = { { 0 } };

const struct cli_command *cli_commands(const char *group)
{
	static const struct cli_command none[] = { { 0 } };

	if (strcmp(group, "fs") == 0)
		return cli_fs_commands;
	return strcmp(group, "admin") == 0 ? cli_admin_commands : none;
}

const struct cli_command *cli_find(const char *group, const char *name)
{
	const struct cli_command *c;

	for (c = cli_commands(group); c->group; c++)
		if (strcmp(c->name, name) == 0)
			return c;
	return NULL;
}

const char *cli_subcommand_word(const struct cli_command *parent,
				const struct cli_command *c)
{
	const size_t len = strlen(parent->name);

	return strncmp(c->name, parent->name, len) == 0 && c->name[len] == ' '
		       ? c->name + len + 1
		       : NULL;
}

const struct cli_command *cli_find_subcommand(const struct cli_command *parent,
					      const char *word)
{
	const struct cli_command *c;
	const char *own;

	for (c = cli_commands(parent->group); c->group; c++) {
		own = cli_subcommand_word(parent, c);
		if (own && strcmp(own, word) == 0)
			return c;
	}
	return NULL;
}

int cmd_parent(struct cli *cli, int, char **argv)
{
	return cli_misuse(cli, "no such subcommand: \"%s\"", argv[0]);
}

/* Updates *best if `group` has a command that is fewer than *least edits away
 * from `word`. */
static void find_nearer(const char *group, const char *word,
			const struct cli_command **best, unsigned *least)
{
	const struct cli_command *c;
	unsigned n;

	for (c = cli_commands(group); c->group; c++) {
		n = edit_distance(word, c->name);
		if (n < *least) {
			*best = c;
			*least = n;
		}
	}
}

const struct cli_command *cli_nearest(const char *group, const char *word)
{
	const struct cli_command *best = NULL;
	/* Up to half of the letters may be wrong. */
	unsigned least = (unsigned)strlen(word) / 2 + 1;

	if (group)
		find_nearer(group, word, &best, &least);
	if (!best) {
		find_nearer("fs", word, &best, &least);
		find_nearer("admin", word, &best, &least);
	}
	return best;
}
