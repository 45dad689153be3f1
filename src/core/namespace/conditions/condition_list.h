/*
 * The list in which a file stores its write-back conditions (condition.h).
 * Private to the condition*.c files.
 */

#pragma once

#include "core/namespace/conditions/condition.h"

static inline struct condition *condition_at(const struct namespace *ns,
					     uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

static inline bool has_version(const struct condition *c, schema_bytes version)
{
	return c->version_len == version.len &&
	       memcmp(c->bytes, version.ptr, version.len) == 0;
}

static inline struct fingerprint fingerprint_of(const struct persist_op *s)
{
	return (struct fingerprint){ s->length, s->mtime_ns };
}

/* Adds a copy of `head`, which gives the lengths of `version` and `source`. */
struct condition *condition_insert(struct namespace *ns, struct dirty_state *l,
				   const struct condition *head,
				   const void *version, const void *source);
/* Adds `n`, and the condition of the pending move that it carries, if any. */
struct condition *condition_add(struct namespace *ns, struct dirty_state *l,
				const struct new_condition *n);
/* Removes and frees `c`, which may be NULL. */
void condition_remove(struct namespace *ns, struct dirty_state *l,
		      const struct condition *c);
/* Replaces `c` by a condition that requires `version`. */
void condition_set_version(struct namespace *ns, struct dirty_state *l,
			   struct condition *c, schema_bytes version);
/* Updates the backlog, the sums and leases after the conditions changed. */
void conditions_requeue(struct namespace *ns, uint32_t slot);
