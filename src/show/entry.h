/* Converts files, directories and their policies to JSON, so that the command
 * line and the web UI use the same format.  Each json_t returned is a new
 * reference. */

#pragma once

#include "show/json.h"

struct tier_name {
	const char *name; /* "memory" */
	const char *old;  /* Alluxio's name: "MEM" */
	uint32_t bit;     /* in rules.tiers */
};
extern const struct tier_name tier_names[3];

/* Formats a mode as ls(1) does: "drwxr-xr-x". */
void text_mode(char out[11], uint32_t mode);
/* Returns "none", "part" or "all" for an enum cached_share. */
const char *cached_word(uint32_t cached);

/* Returns whether a replication policy is set. */
bool rules_have_replicas(const struct rules *r);
/* Adds to `o` how much a partial pin keeps, and the paths below a pin or an
 * unpin to which it does not apply. */
void pin_result_json(json_t *o, const struct set_rule_reply *r);

/* Returns an object with the members "pin", "copies", "ttl", "quota" and
 * "write_type", each only if that policy is set.  `ruled_by` is as in struct
 * stat_reply.  Unless it is empty, each member has a field "by" with the path
 * on which the policy was set. */
json_t *rules_json(const struct rules *r, const schema_bytes_array *ruled_by);

json_t *text_json_attr(const struct attr *a);
/* These return the objects that `fs ls --json` and `fs stat --json` print. */
json_t *dirent_json(const struct dirent *e, const struct rules *rules,
		    const char *path);
json_t *stat_json(const struct stat_reply *r);
