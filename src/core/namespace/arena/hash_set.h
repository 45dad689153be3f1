/*
 * A set of 64-bit hashes in the arena, of about 12 bytes each.
 *
 * It is a binary trie whose leaves split when they are full.  So it is never
 * rebuilt, and no call takes long however large it is.  A set is named by the
 * ref of its root, which is 0 while it is empty.
 */

#pragma once

#include "core/namespace/arena/arena.h"

/* The most that hash_set_add() allocates. */
#define HASH_SET_SPACE (UINT64_C(32) << 10)

void hash_set_add(struct arena *a, uint32_t *set, uint64_t hash);
bool hash_set_has(const struct arena *a, uint32_t set, uint64_t hash);

/* Adds a set to `garbage`, which is initially 0. */
void hash_set_discard(struct arena *a, uint32_t *garbage, uint32_t set);
/* Frees a part of the garbage, in at most `n` short steps. */
void hash_set_collect(struct arena *a, uint32_t *garbage, uint32_t n);

/* Returns the arena bytes of a set, or of the garbage. */
uint64_t hash_set_size(const struct arena *a, uint32_t set);
