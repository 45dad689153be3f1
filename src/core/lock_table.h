/*
 * Locks as fcntl(2) and flock(2) have them: which are in each other's way, and
 * what an owner holds after it has locked or unlocked a range.
 *
 * A table is an array in no order, of any files, and has no pointers.  Pure.
 */
#pragma once

#include <stddef.h>

#include "wire/messages.h"

struct held_lock {
	struct range_lock range;
	uint64_t owner; /* whose locks are never in the way of its own */

	/* These are the table's user's, and stay with the range. */
	uint64_t handle;
	uint32_t pid;
	bool lost;
};

/* A lock of another owner by which `want` cannot be had; or NULL. */
const struct held_lock *lock_table_conflict(const struct held_lock *table,
					    size_t n,
					    const struct held_lock *want);

/* Whether its owner holds as much as `want` or more on all of its range, so
 * that it only gives up something. */
bool lock_table_covers(const struct held_lock *table, size_t n,
		       const struct held_lock *want);

/* Writes to `out`, which has room for n + 2, the table in which the owner holds
 * just `want` on its range, or nothing with LOCK_NONE; returns its length. */
size_t lock_table_set(const struct held_lock *table, size_t n,
		      const struct held_lock *want, struct held_lock *out);
