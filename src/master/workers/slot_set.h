/*
 * A compact ordered set of inode slots (the lower half of a file id).
 *
 * It is laid out like a Roaring bitmap: each range of 65,536 slots is a sorted
 * array of 16-bit offsets, or a bitmap once that is smaller.  A member takes
 * between 1 bit and about 3 bytes, and no operation moves more than 8 KiB of
 * members, so a set of a billion slots never stalls the loop.
 *
 * A zeroed set is empty.  Not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct slot_set {
	uint64_t n; /* members */

	/* private */
	struct slot_range **ranges; /* NULL: no member in that range */
	size_t n_ranges;
	uint64_t turn; /* where slot_set_take() continues */
};

/* Frees the memory, and leaves an empty set. */
void slot_set_clear(struct slot_set *s);

/* Both return whether the set has changed. */
bool slot_set_add(struct slot_set *s, uint32_t slot);
bool slot_set_remove(struct slot_set *s, uint32_t slot);
bool slot_set_has(const struct slot_set *s, uint32_t slot);

/* Gets the lowest member that is at least *at, and moves *at past it.  Returns
 * false if there is none.  The set may change between calls. */
bool slot_set_next(const struct slot_set *s, uint64_t *at, uint32_t *slot);
/* Removes a member, in round-robin order, so that new members cannot starve old
 * ones.  Returns false if the set is empty. */
bool slot_set_take(struct slot_set *s, uint32_t *slot);
