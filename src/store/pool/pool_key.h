/* The name of one version of an object in the pool (pool.h). */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* All zero: the object is not shared. */
struct pool_key {
	uint64_t high, low;
};

#define POOL_SUBDIRS 256
/* For "XX/", 30 more digits, a short suffix and a NUL. */
#define POOL_PATH 48

static inline bool pool_key_is_set(struct pool_key k)
{
	return k.high || k.low;
}

static inline bool pool_key_same(struct pool_key a, struct pool_key b)
{
	return a.high == b.high && a.low == b.low;
}

/* `name` is the object's, as ufs/identity.h gives it. */
struct pool_key pool_key_make(const char *name, const void *version,
			      size_t version_len, uint64_t size);
/* Gets the path below the pool.  The file with the bytes has the suffix "". */
void pool_key_path(struct pool_key key, const char *suffix,
		   char path[POOL_PATH]);
/* Parses a name in a subdirectory.  Returns its suffix, or NULL. */
const char *pool_key_parse(unsigned subdir, const char *name,
			   struct pool_key *key);
