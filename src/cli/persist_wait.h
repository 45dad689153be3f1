/* Commands that wait for a storage to have what was written. */

#pragma once

#include "cli/cli.h"

/* Waits for what is to be persisted at and below `path`, with `all` for what is
 * NOT_PERSISTED too, and shows what is left meanwhile and
 * what holds it up.  -ETIMEDOUT at `end_ms` of the loop's time, unless that is
 * 0.  On failure cli->err has the sentence. */
int persisting_wait(struct cli *cli, const char *path, bool all,
		    uint64_t end_ms);
/* The same with `all`; it also fails once persisting has failed or stalled for
 * `patience_ms` with no change in what is left. */
int persisting_try(struct cli *cli, const char *path, uint64_t end_ms,
		   uint64_t patience_ms);

/* What the storage lacks at and below a path after a wait. */
struct unstored {
	uint64_t entries;  /* that it will not get by waiting */
	uint64_t stranded; /* those that are closed files without a storage */
	uint64_t waiting;  /* entries that were changed meanwhile */
};

/* Warns of each such entry by its path.  -ENODEV: `path` is a file in no mount.
 */
int persisting_name_unstored(struct cli *cli, const char *path,
			     struct unstored *out);
