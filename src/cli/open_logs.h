/* Lets `fs persist` deal with the files that are open for writing on this
 * host's mountpoints.  The masters do not know of their latest writes. */
#pragma once

#include "cli/cli.h"

struct open_logs {
	char *path;      /* without symbolic links */
	uint64_t ino;    /* of that entry */
	uint64_t end_ms; /* in loop time; 0: no limit */

	/* Counts the files whose writes write-back cannot store yet, and the
	 * mountpoints that did not answer. */
	size_t n_held;
};

/* Commits the open logs at and below s->path, so that write-back stores what
 * they have now.  Prints a warning for each entry that it counts in s->n_held.
 * On failure cli->err has the message. */
int open_logs_commit(struct cli *cli, struct open_logs *s);
