/* How the rules of a path look to a person. */

#pragma once

#include "cli/cli.h"
#include "show/entry.h"

/* A line for each rule of `path` in the columns of `fs stat`, with the path
 * that it is of if that is another. */
void rules_print(struct cli *cli, const struct rules *r,
		 const schema_bytes_array *ruled_by, const schema_bytes *path);

/* "memory", "ssd", "hdd", or as Alluxio has them, "MEM", "SSD", "HDD": the bit
 * for rules.tiers; 0: there is no such tier. */
uint32_t rules_tier(const char *name);
