/*
 * Selects the invalidations for a lease session that has a scope
 * (core/scope.h).
 *
 * A session holds leases on the directories above its scope, and after a
 * failover on any that its client claims.  Without this filter it would learn
 * of changes in other scopes, and their writers would wait for it.  Each change
 * is judged when it is applied, because its directory may be gone when the
 * reply is sent.
 *
 * The session is told to discard its whole cache if a directory leaves its
 * scope, since it misses the changes there from then on.  The same happens if a
 * path of the scope leads to other entries than before.  Does no I/O.
 */
#pragma once

#include "core/namespace/security/access.h"

struct scoped_changes;

enum scoped_verdict {
	SCOPED_DROP,
	SCOPED_KEEP,
	SCOPED_RESET, /* the session must discard its cache */
	/* The rest occur only within scoped_changes.c. */
	SCOPED_ABOVE,   /* it may have changed the way to the scope */
	SCOPED_UNKNOWN, /* its directory is gone */
};

/* Copies the scope. */
struct scoped_changes *scoped_changes_new(const struct namespace *ns,
					  schema_bytes_array scope);
/* Accepts NULL. */
void scoped_changes_free(struct scoped_changes *s);

/* Where an existing entry lies. */
enum scope_place scoped_changes_place(const struct scoped_changes *s,
				      const struct namespace *ns, uint64_t id);

/* Call when the session gets a lease that it did not hold. */
void scoped_changes_leased(struct scoped_changes *s,
			   const struct namespace *ns);

/* Judges a change of the command that has just been applied. */
enum scoped_verdict scoped_changes_judge(struct scoped_changes *s,
					 const struct namespace *ns,
					 const struct namespace_result *res,
					 const struct change *c);

/* Removes from `n` older changes those that the session must not get, and
 * returns how many remain.  Sets *all if it must discard its cache. */
size_t scoped_changes_filter(const struct scoped_changes *s,
			     const struct namespace *ns, struct change *changes,
			     size_t n, bool *all);
