/* Formats the policies of a path (pin, replication, TTL, quota and write type)
 * for `fs stat`, and parses tier names for `fs pin`. */

#pragma once

#include "cli/cli.h"
#include "show/entry.h"

/* Prints one line for each policy that applies to the entry. */
void rules_print(struct cli *cli, const struct stat_reply *stat);

/* Returns the bit in rules.tiers for "memory", "ssd" or "hdd", or for Alluxio's
 * "MEM", "SSD" or "HDD".  Returns 0 for any other name. */
uint32_t rules_tier(const char *name);
