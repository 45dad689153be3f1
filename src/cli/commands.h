/*
 * The tables of commands and their options.  Option parsing, help, manual pages
 * and shell completion are all driven by these tables.  Private to cli/.
 */

#pragma once

#include "cli/cli.h"

/* Letters of the options that every command has. */
enum {
	OPT_MASTER = 300,
	OPT_STATE,
	OPT_CONFIG,
	OPT_TOKEN_FILE,
	OPT_JSON,
	OPT_HELP
};

/* Letters of options that have only a name. */
enum {
	OPT_SORT = 400,
	OPT_REPLACE,
	OPT_MIN,
	OPT_MAX,
	OPT_STOP,
	OPT_FORMAT,
	OPT_VERBOSE,
	OPT_WRITABLE,
	OPT_WRITE_TYPE,
	OPT_BUFFER_SIZE,
	OPT_CACHE_ONLY,
	OPT_ALLUXIO_ONLY,
	OPT_OVERWRITE,
	OPT_ACTIVE_JOBS,
	OPT_BATCH_SIZE,
	OPT_ASYNC,
	OPT_PERSIST,
	OPT_SET,
};

#define WRITE_TYPES "async_through|cache_through|through|must_cache"

/* How `fs load` goes. */
enum {
	OPT_REPLICATION = 420,
	OPT_LOCAL,
	OPT_HOSTS,
	OPT_HOST_FILE,
	OPT_EXCLUDED_HOSTS,
	OPT_EXCLUDED_HOST_FILE,
	OPT_BANDWIDTH,
	OPT_PARTIAL_LISTING,
	OPT_METADATA_ONLY,
	OPT_NO_SYNC,
};

#define EXIT_STATUS_DEFAULT "0 on success, 1 on failure, 2 on a usage error."

extern const struct cli_flag cli_common[];
extern const struct cli_flag cli_no_flags[];

/* Each table ends with a row whose group is NULL. */
extern const struct cli_command cli_fs_commands[], cli_admin_commands[];

/* Returns the table of "fs" or "admin", or an empty one for any other word. */
const struct cli_command *cli_commands(const char *group);

/* Returns NULL if there is no such command. */
const struct cli_command *cli_find(const char *group, const char *name);

/* A subcommand has a row of its own, named "PARENT WORD".  These return that
 * word or that row, or NULL. */
const char *cli_subcommand_word(const struct cli_command *parent,
				const struct cli_command *c);
const struct cli_command *cli_find_subcommand(const struct cli_command *parent,
					      const char *word);
/* The `run` of a parent, which is reached only without a valid subcommand. */
int cmd_parent(struct cli *cli, int argc, char **argv);

/* Returns the command that a misspelled `word` most resembles, or NULL.
 * Commands of `group`, which may be NULL, are preferred. */
const struct cli_command *cli_nearest(const char *group, const char *word);

/* Appends to the two tables of getopt_long(). */
struct option;
void cli_add_flags(const struct cli_flag *flags, char *letters,
		   struct option *longs);

/* A command without a name, which is `acached run`, is its group's only one and
 * has no common options. */
void cli_man_single(FILE *out, const struct cli_command *c);
void cli_complete_flags(FILE *out, const struct cli_flag *flags,
			const char *begin);
void cli_help_command(FILE *out, const struct cli_command *c);
void cli_help_group(FILE *out, const char *group);

int cmd_help(struct cli *cli, int argc, char **argv);
