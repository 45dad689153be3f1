/*
 * Prepares the path arguments of a command, and then runs the command.
 *
 * Wildcards are expanded (wildcard.h), all of them before the command changes
 * anything.  With cli->refresh, the metadata of the paths is first reloaded
 * from the storage.
 */

#pragma once

#include "cli/cli.h"

/* Runs cli->command with these arguments.  Returns the exit status. */
int path_arguments_run(struct cli *cli, int argc, char **argv);
