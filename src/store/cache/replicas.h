/*
 * Local replicas in the store: copies of other workers' files in spare space.
 *
 * A replica is stored under an id of its own, with which every function of
 * store.h works.  So it never shares a backing file with the blocks whose home
 * is here, and can be evicted without them.  It differs from other files in
 * these ways:
 *
 * - It lies in the slowest tier, and leaves a sixteenth of its directory free
 * or idle.  A store with both SSDs and hard disks admits none.
 * - It replaces only idle files, and replicas that are no longer read.
 * - It is evicted before all files in use, in its directory and in its quota.
 * - The lists and changes for the masters leave it out.
 */
#pragma once

#include "store/store.h"

/* No inode has a slot (the lower half of an id) with all of these bits set.  A
 * replica's id has them, and keeps the file's own six bits in the top of its
 * generation. */
#define STORE_REPLICA_BITS (UINT64_C(63) << 26)
#define STORE_NO_REPLICA   UINT64_MAX /* an id that is never stored */

/* Returns STORE_NO_REPLICA if the file's slot has been reused 1,024 times. */
static inline uint64_t store_replica_id(uint64_t file)
{
	if (file & STORE_REPLICA_BITS << 32)
		return STORE_NO_REPLICA;
	return (file & STORE_REPLICA_BITS) << 32 | file | STORE_REPLICA_BITS;
}

static inline bool store_is_replica(uint64_t id)
{
	return (id & STORE_REPLICA_BITS) == STORE_REPLICA_BITS;
}

/* The inverse of store_replica_id().  Other ids are returned unchanged. */
static inline uint64_t store_file_id(uint64_t id)
{
	if (!store_is_replica(id))
		return id;
	return (id & ~(STORE_REPLICA_BITS << 32 | STORE_REPLICA_BITS)) |
	       (id >> 32 & STORE_REPLICA_BITS);
}

/* Whether there is room for a whole replica of `size` bytes. */
bool store_admits_replica(struct store *s, uint64_t file, uint64_t size,
			  const struct store_rules *rules);

/* A walk over the files that exist throughout it; it may also find newer ones.
 * End it before the store is closed. */
struct store_walk;

enum store_walk_kind {
	STORE_WALK_LOCAL, /* finds the local replicas */
	STORE_WALK_ROLES, /* finds pinned files, and those of all other roles */
};

struct store_walk *store_walk_begin(struct store *s, enum store_walk_kind kind);
/* Examines up to `max` cached files, and stores the file ids of those that it
 * finds, and their number.  Returns false at the end of the walk. */
bool store_walk_next(struct store_walk *w, uint64_t *files, size_t max,
		     size_t *n);
void store_walk_end(struct store_walk *w);
