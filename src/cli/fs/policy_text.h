/* Formats the policies of a path (pin, replication, TTL, quota and write type)
 * for `fs stat`, and parses tier names for `fs pin`. */

#pragma once

#include "cli/cli.h"
#include "show/entry.h"

/* Prints one line for each policy that applies to `path`.  `ruled_by` holds, by
 * enum rule_kind, the path on which each was set. */
void rules_print(struct cli *cli, const struct rules *r,
		 const schema_bytes_array *ruled_by, const schema_bytes *path);

/* Returns the bit in rules.tiers for "memory", "ssd" or "hdd", or for Alluxio's
 * "MEM", "SSD" or "HDD".  Returns 0 for any other name. */
uint32_t rules_tier(const char *name);
