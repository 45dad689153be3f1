/*
 * The semantics of fcntl(2) and flock(2) locks: detects conflicts, and computes
 * an owner's locks after it locks or unlocks a range.
 *
 * A table is an unordered array of locks on any number of files.  It contains
 * no pointers.  These functions have no side effects.
 */
#pragma once

#include <stddef.h>

#include "wire/messages.h"

struct held_lock {
	struct range_lock range;
	uint64_t owner; /* locks of the same owner never conflict */

	/* For the caller's use; preserved when a range is split. */
	uint64_t handle;
	uint32_t pid;
	bool lost;
};

/* Returns a lock of another owner that conflicts with `want`, or NULL. */
const struct held_lock *lock_table_conflict(const struct held_lock *table,
					    size_t n,
					    const struct held_lock *want);

/* Returns true if the owner already holds a lock at least as strong as `want`
 * on the whole range, so that the request cannot conflict. */
bool lock_table_covers(const struct held_lock *table, size_t n,
		       const struct held_lock *want);

/* Writes to `out` the table in which the owner holds exactly `want` on its
 * range, or no lock for LOCK_NONE.  `out` needs space for n + 2 locks.  Returns
 * the new length. */
size_t lock_table_set(const struct held_lock *table, size_t n,
		      const struct held_lock *want, struct held_lock *out);
