/*
 * Path policies: a pin, replication limits, a TTL, a quota or a write type that
 * is set on a path and inherited by everything below it.  Identifiers call a
 * policy a "rule".
 *
 * For each kind (enum rule_kind), the policy on the most specific path wins.  A
 * policy belongs to the path, not to the inode.  It survives if a file
 * disappears from the storage and comes back, and it applies to entries that
 * appear later.  It moves with a rename through acached, and ends with a
 * removal or an unmount.
 *
 * Unpinning a path below a pin leaves an exclusion there.  From FORMAT_0_10,
 * the end of a pin also removes the exclusions that no longer have an effect.
 *
 * Policies are stored in a separate tree (rule_tree.h).  They add no memory per
 * file, and a lookup stops early where there are none.
 */

#pragma once

#include "core/namespace/namespace.h"

/* Gets the effective policies of an entry.  Fails like namespace_get(). */
int namespace_rules(const struct namespace *ns, uint64_t id,
		    struct rules *out) MUST_CHECK;

/* Returns when a policy last changed, in ms since 1970, or 0 if never.  A
 * rename between directories with different policies counts as a change. */
uint64_t namespace_ruled_ms(const struct namespace *ns);

/* A path on which a policy is set directly. */
struct ruled_path {
	char path[4097];
	bool pinned, partial; /* as in struct rules */
	uint32_t min, max;    /* replicas; 0: no limit is set here */
	uint64_t ttl_end_ms;  /* 0: it has no TTL */
};

/* Iterates over the paths that have a pin, a TTL or replication limits,
 * scanning a bounded part of the table per call.  Returns true if it has found
 * one. *at is 0 to start, and is 0 again at the end.  Policies that change
 * meanwhile may be missed or repeated. */
bool namespace_next_ruled(const struct namespace *ns, uint64_t *at,
			  struct ruled_path *out);

/* Returns true if a pin at, below or above the inode applies to any part of it,
 * and writes the path of that pin. */
bool namespace_has_pin(const struct namespace *ns, uint64_t id, char *path,
		       size_t size);

/* Counts the pins strictly below a path or, unless `pins`, the exclusions.
 * Writes up to `max` of their paths, which the caller frees. */
uint32_t namespace_pins_below(const struct namespace *ns,
			      const schema_bytes *path, bool pins, char **paths,
			      uint32_t max);

/* For each kind, gets the id of the inode whose policy applies, or 0. */
int namespace_ruled_by(const struct namespace *ns, uint64_t id,
		       uint64_t by[RULE_KINDS]) MUST_CHECK;

/* For a change in the result of a rename: whether its entry has moved to a
 * directory with other policies. */
bool namespace_move_changes_rules(const struct namespace *ns,
				  const struct change *c);
