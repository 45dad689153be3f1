/*
 * Rules: what people say of a path, and of all that lies below it.
 *
 * There are five kinds (enum rule_kind); of two rules of one kind the nearer
 * one holds.  A rule belongs to the path and not to what lies there: it waits
 * for a file that under-storage loses and has again, and binds what appears
 * later.  It moves with an entry that somebody renames, and ends with one that
 * somebody removes or unmounts.
 *
 * They are a tree of their own beside the files, with a node for each path that
 * has a rule and for those above it.  So files take no byte more, and where
 * there are no rules, looking for them ends at the top.
 */

#pragma once

#include "core/namespace/namespace.h"

/* Those that hold for a file or a directory.  Errors as namespace_get(). */
int namespace_rules(const struct namespace *ns, uint64_t id,
		    struct rules *out) MUST_CHECK;

/* When a rule changed last, ms since 1970; 0: there was none ever. */
uint64_t namespace_ruled_ms(const struct namespace *ns);

/* A path with a rule of its own. */
struct ruled_path {
	char path[4097];
	bool pinned;
	uint64_t ttl_end_ms; /* 0: it has no TTL */
};

/* Looks at some of the rules, from the place *at on, which is 0 for the first
 * and again behind the last: whether one is a pin, or a TTL.  What changes
 * meanwhile may be missed or found again. */
bool namespace_next_ruled(const struct namespace *ns, uint64_t *at,
			  struct ruled_path *out);

/* The path of a pin at or below an inode, or above it: whether any of it is
 * pinned. */
bool namespace_has_pin(const struct namespace *ns, uint64_t id, char *path,
		       size_t size);

/* Of each kind, the id of the inode whose rule holds; 0: there is none. */
int namespace_ruled_by(const struct namespace *ns, uint64_t id,
		       uint64_t by[RULE_KINDS]) MUST_CHECK;
