/*
 * Selects the invalidations for a lease session that has a scope
 * (core/scope.h).
 *
 * A session's leases are a bitmap, which has collisions and which a client can
 * fill.  Without this filter the session would learn of changes in other
 * scopes, and their writers would wait for it.  Each change is judged when it
 * is applied, because its directory may be gone when the reply is sent.
 *
 * The session is told to discard its whole cache if a directory leaves its
 * scope, since it misses the changes there from then on.  The same happens if a
 * path of the scope leads to other entries than before.  Does no I/O.
 */
#pragma once

#include "core/namespace/namespace.h"

struct scoped_changes;

/* Copies the scope.  Changes up to `position` have not been noted. */
struct scoped_changes *scoped_changes_new(const struct namespace *ns,
					  schema_bytes_array scope,
					  uint64_t position);
/* Accepts NULL. */
void scoped_changes_free(struct scoped_changes *s);

/* Call when the session gets a lease that it did not hold. */
void scoped_changes_leased(struct scoped_changes *s,
			   const struct namespace *ns);

/* Call right after each command that has changes, with its position.  `held` is
 * as in change_concerns().  Returns whether the session must be told. */
bool scoped_changes_note(struct scoped_changes *s, const struct namespace *ns,
			 const struct lease_set *held,
			 const struct namespace_result *res, uint64_t position);

/* The session has received the changes up to this position. */
void scoped_changes_heard(struct scoped_changes *s, uint64_t heard);

/* Removes from a reply the changes that the session must not get, and sets
 * `all` if it must discard its cache.  `changes` is the reply's array, with the
 * changes after position `heard`. */
void scoped_changes_filter(const struct scoped_changes *s,
			   const struct namespace *ns, uint64_t heard,
			   struct change *changes, struct renew_reply *reply);
