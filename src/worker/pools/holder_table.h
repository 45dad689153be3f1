/*
 * Maps the tag of a block to the pools that have most of it, in bounded memory.
 * A full table ignores further entries.  Not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define POOL_HOLDERS 4 /* for one tag */

struct holder_entry {
	uint32_t tag;
	uint16_t pages; /* 0: the slot is free */
	uint16_t holder;
};

/* Zero it, and set `max_bytes`. */
struct holder_table {
	size_t max_bytes;
	struct holder_entry *slots;
	size_t size, used;
};

void holder_table_add(struct holder_table *t, struct holder_entry entry);
/* Returns the number of entries.  Those with more pages come first. */
unsigned holder_table_find(const struct holder_table *t, uint32_t tag,
			   struct holder_entry out[POOL_HOLDERS]);
/* Frees its memory.  The table stays usable. */
void holder_table_clear(struct holder_table *t);
