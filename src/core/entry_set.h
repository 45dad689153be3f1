/*
 * A set of namespace entries, in about one byte for each.
 *
 * Any id of an entry, or its ino, stands for the entry.  An entry that reuses
 * the inode slot of a removed one displaces it.  All zeros is an empty set.
 */
#pragma once

#include "base/map.h"

struct entry_set {
	struct map pages;
};

/* Returns false if the entry was in the set already. */
bool entry_set_add(struct entry_set *s, uint64_t id);
bool entry_set_has(const struct entry_set *s, uint64_t id);
/* Frees the memory, and leaves an empty set. */
void entry_set_clear(struct entry_set *s);
