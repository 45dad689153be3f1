/*
 * Remembers the latest key of each object in the pool, for a reader that does
 * not know the version yet.  The answers affect only speed.
 *
 * All calls are for any thread, and may wait for the disk.
 */
#pragma once

#include "store/pool/pool_key.h"

/* The table's name in the pool.  It may be removed at any time. */
#define POOL_OBJECTS "latest-keys"

/* The first 40 bits of a key depend only on the object's name. */
#define POOL_OBJECT_SHIFT 24

static inline uint64_t pool_key_object(struct pool_key key)
{
	return key.high >> POOL_OBJECT_SHIFT;
}

void pool_objects_add(int pool, struct pool_key key);
void pool_objects_remove(int pool, struct pool_key key);
/* Whether the pool seems to have a file for any version of the key's object. */
bool pool_objects_has(int pool, struct pool_key key);
