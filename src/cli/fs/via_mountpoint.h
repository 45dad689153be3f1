/*
 * Commands for users who may read a mountpoint and have no part in its cluster:
 * they work on the files, so the kernel decides what is allowed.
 */

#pragma once

#include "cli/cli.h"

/* Whether `arg` lies below a mountpoint whose cluster is closed to us. */
bool reader_is_meant(struct cli *cli, const char *arg);

/* The same commands for such paths; the status.  What may not be read is told
 * and left out: CLI_PARTLY. */
int reader_du(struct cli *cli, int argc, char **argv);
int reader_load(struct cli *cli, const char *path);
int reader_explain(struct cli *cli, const char *path);
