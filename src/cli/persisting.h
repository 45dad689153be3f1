/* Commands that wait for a storage to have what was written. */

#pragma once

#include "cli/cli.h"

/* Has all at and below `path` persisted, and shows what is left meanwhile and
 * what holds it up.  -ETIMEDOUT at `end_ms` of the loop's time, unless that is
 * 0.  On failure cli->err has the sentence. */
int persisting_wait(struct cli *cli, const char *path, uint64_t end_ms);
