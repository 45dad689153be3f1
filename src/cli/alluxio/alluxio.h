/*
 * Runs command lines that were written for Alluxio.
 *
 * Every `fs` and `admin` command line passes through here.  Alluxio's commands,
 * options and -D properties are translated into those of acached.  For those
 * that have no equivalent, the error message names the replacement.  All other
 * words reach cli_main() unchanged.
 */

#pragma once

#include "cli/cli.h"

/* Returns whether Alluxio has this word after its program name, as in `alluxio
 * fsadmin` or `alluxio getConf`. */
bool alluxio_is_command(const char *word);

/* `argv` begins with "fs", "admin" or such a word.  Returns the exit status. */
int alluxio_main(struct cli *cli, int argc, char **argv);
