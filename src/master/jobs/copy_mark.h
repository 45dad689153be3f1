/*
 * The mark by which a move recognizes its copies under a new leader.
 *
 * Attributes cannot tell two sources apart, so each copy has an extended
 * attribute with the ID of its source's version, until the move has removed or
 * kept that source.  Clients do not see it.  Pure.
 */
#pragma once

#include "core/namespace/namespace.h"

#define COPY_MARK_BYTES 17

bool copy_mark_is(const struct xattr *x);
/* Returns the mark for a copy of version `source`.  It points into `value`. */
struct xattr copy_mark_for(uint64_t source, char value[COPY_MARK_BYTES]);
/* Whether the entry `copy` has the mark of `source`. */
bool copy_mark_matches(const struct namespace *ns, uint64_t copy,
		       uint64_t source);
