/* Reports the changes that a storage has refused
 * (core/namespace/persist/refusals.h). */
#pragma once

#include "core/namespace/persist/refusals.h"
#include "master/persist/ops/op.h"

/* An iteration over the refusals that still matter, latest first. */
struct refusal_walk {
	uint64_t age; /* initially 0 */
	const struct refusal *at;
	char path[2 * PERSIST_PATH]; /* in the namespace */
};

/* Advances to the next refusal at or below `top`, or returns false. */
bool refusal_walk_next(const struct persister *p, uint64_t top,
		       struct refusal_walk *w);

/* Logs and counts the refusals that have occurred since the last call. */
void persister_log_refusals(struct persister *p);
/* Returns a warning, or NULL.  The caller frees it. */
char *persister_refusal_warning(const struct persister *p);
