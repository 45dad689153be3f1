/* Files and directories as JSON, the same for commands and for the web. */

#pragma once

#include "show/json.h"

struct tier_name {
	const char *name, *old; /* as Alluxio has it */
	uint32_t bit;           /* of rules.tiers */
};
extern const struct tier_name tier_names[3];

/* "drwxr-xr-x". */
void text_mode(char out[11], uint32_t mode);
/* "none", "part" or "all", for an enum cached_share. */
const char *cached_word(uint32_t cached);

bool rules_have_replicas(const struct rules *r);
/* An object with "pin", "copies", "ttl" and "quota", each if there is such a
 * rule.  `ruled_by` as in struct stat_reply, or empty: each says "by" whom. */
json_t *rules_json(const struct rules *r, const schema_bytes_array *ruled_by);

json_t *text_json_attr(const struct attr *a);
/* As `fs ls` has an entry, and as `fs stat` has one. */
json_t *dirent_json(const struct dirent *e, const struct rules *rules,
		    const char *path);
json_t *stat_json(const struct stat_reply *r);
