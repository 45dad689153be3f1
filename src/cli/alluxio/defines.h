/* Applies the -Dkey=value properties of a command line.  Private to
 * cli/alluxio. */

#pragma once

#include "cli/cli.h"
#include "cli/words.h"

/*
 * Applies each "KEY=VALUE" of `defines` to cli->command: it sets fields of
 * `cli`, or appends options to `options`.  A property that has no effect causes
 * a warning.  Returns 0, or CLI_USAGE after it has reported a property that
 * must not be ignored.
 */
int alluxio_defines_apply(const struct words *defines, struct cli *cli,
			  struct words *options);
