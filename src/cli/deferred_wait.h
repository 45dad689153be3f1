/* Lets a command wait for the commits that this host's mountpoints with
 * -o async_close have deferred.  The masters do not know of them. */
#pragma once

#include "cli/cli.h"
#include "runtime/system/mountpoint.h"

/* Returns the next writable mountpoint of this host that shows some of `path`,
 * and that the command's arguments name or that has the command's masters; or
 * NULL.  Call cli_connect() and set *at to 0 first. */
const struct mountpoint *deferred_wait_next_point(struct cli *cli,
						  const char *path, size_t *at);
/* Whether the `len` bytes of `path` are `dir`, or a path below it. */
bool deferred_wait_covers(const char *dir, const char *path, size_t len);

/*
 * Waits at each of those mountpoints that has -o async_close.  Prints a warning
 * for each file at or below `path` whose deferred commit has failed, and adds
 * their number to *failed.  Returns -ETIMEDOUT at the loop time `end_ms`,
 * unless that is 0.  On failure cli->err has the message.
 */
int deferred_wait(struct cli *cli, const char *path, uint64_t end_ms,
		  unsigned *failed);

/* Sets cli->err for so many files with a failed commit, and returns -EIO. */
int deferred_wait_fail(struct cli *cli, unsigned failed);
