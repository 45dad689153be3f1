/* Commands that wait for a storage to have what was written. */

#pragma once

#include "cli/cli.h"

/* Waits for what is to be persisted at and below `path`, with `all` for what is
 * NOT_PERSISTED too, and shows what is left meanwhile and
 * what holds it up.  -ETIMEDOUT at `end_ms` of the loop's time, unless that is
 * 0.  On failure cli->err has the sentence. */
int persisting_wait(struct cli *cli, const char *path, bool all,
		    uint64_t end_ms);
