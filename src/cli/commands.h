/*
 * The table of commands, from which come help, manual pages, completion, and
 * what is refused as misuse.  Private to cli/.
 */

#pragma once

#include "cli/cli.h"

/* Letters of the options that every command has. */
enum { OPT_MASTER = 300, OPT_STATE, OPT_CONFIG, OPT_JSON, OPT_HELP };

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
};

#define WRITE_TYPES "async_through|cache_through|through|must_cache"

/* How `fs load` goes. */
enum {
	OPT_REPLICATION = 420,
	OPT_HOSTS,
	OPT_HOST_FILE,
	OPT_EXCLUDED_HOSTS,
	OPT_EXCLUDED_HOST_FILE,
	OPT_BANDWIDTH,
	OPT_PARTIAL_LISTING,
	OPT_METADATA_ONLY,
};

extern const struct cli_flag cli_common[];
extern const struct cli_command cli_commands[]; /* ends with a NULL group */

/* NULL: there is none. */
const struct cli_command *cli_find(const char *group, const char *name);

/* The command that a word which is none was probably meant to be, of `group` or
 * (NULL, or if that has none) of any; NULL: none is near. */
const struct cli_command *cli_nearest(const char *group, const char *word);

void cli_help_command(FILE *out, const struct cli_command *c);
void cli_help_group(FILE *out, const char *group);

int cmd_help(struct cli *cli, int argc, char **argv);
