/* Lets a command wait for the commits that this host's mountpoints with
 * -o async_close have deferred.  The masters do not know of them. */
#pragma once

#include "cli/cli.h"

/*
 * Waits at each such mountpoint that shows some of `path`, and that the
 * command's arguments name or that has the command's masters.  Prints a warning
 * for each file at or below `path` whose deferred commit has failed, and adds
 * their number to *failed.  Returns -ETIMEDOUT at the loop time `end_ms`,
 * unless that is 0.  On failure cli->err has the message.
 */
int deferred_wait(struct cli *cli, const char *path, uint64_t end_ms,
		  unsigned *failed);

/* Sets cli->err for so many files with a failed commit, and returns -EIO. */
int deferred_wait_fail(struct cli *cli, unsigned failed);
