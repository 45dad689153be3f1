/* Parses the options that control a load job (`fs load`), such as
 * --replication, --hosts and --bandwidth. */

#pragma once

#include "cli/cli.h"

/* Returns whether any of these options was given.  They need a job on the
 * master, so a load through a mountpoint cannot honor them. */
bool load_options_given(const struct cli *cli);
/* Fills *out, which must be zeroed.  Prints errors and returns an exit status.
 * Call load_options_free() in either case. */
int load_options_read(struct cli *cli, struct load_options *out);
void load_options_free(struct load_options *o);
