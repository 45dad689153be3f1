/* `acached cache`: shows and cleans the cache of an account's jobs. */
#pragma once

#include "cli/cli.h"
#include "cli/run/options.h"

extern const struct cli_command cache_usage;

/* argv[0] is "cache".  Returns the exit status. */
int cache_main(struct cli *cli, int argc, char **argv);
/* Records in its slot what that command shows of a job. */
void cache_describe_job(const char *slot, const struct run_options *o);
