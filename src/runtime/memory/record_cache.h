/*
 * A cache of many small records, each found by one or two hashes.
 *
 * It lies in regions (region.h), so it can be far larger than the memory that
 * it pins.  It grows in small steps, and no call takes time in proportion to
 * its size.  When it cannot grow, the oldest records are evicted.  A record
 * costs 28 to 35 bytes on top of its own.
 *
 * A record is aligned to 8 bytes.  It stays valid and in place until the next
 * record_cache_add().  Not thread-safe.
 */
#pragma once

#include <stdint.h>

#include "runtime/memory/region.h"

enum { RECORD_INDEXES = 2, RECORD_BYTES_MAX = 32 << 10 };

struct record_cache {
	/* May be NULL.  Called before a record that is in an index is evicted.
	 * It may find and change records, but not add any. */
	void (*evicting)(struct record_cache *c, const void *record);

	/* private */
	struct region ring, buckets;
	/* Offsets in the ring.  New records go to `head`.  Those of the
	 * previous lap lie between `tail` and `end`. */
	size_t head, tail, end;
	size_t n_records;
	uint32_t n_buckets;
	unsigned waste; /* see record_cache_is_thrashing() */
};

/* The sizes include the indexes.  At most 32 GiB are used. */
void record_cache_init(struct record_cache *c, const struct region_options *o);
void record_cache_close(struct record_cache *c);

/* Returns a zeroed record that is in no index yet.  `prefetched` means that
 * nobody has asked for it so far. */
void *record_cache_add(struct record_cache *c, size_t size, bool prefetched);
/* Makes the record the first that is found under `hash` in that index, and
 * removes it from its earlier place there. */
void record_cache_link(struct record_cache *c, void *record, unsigned index,
		       uint32_t hash);
/* Does nothing if the record is not in that index. */
void record_cache_unlink(struct record_cache *c, void *record, unsigned index);
/* Returns the next record with this hash after `previous`, or the first one if
 * that is NULL.  The caller compares the keys. */
void *record_cache_find(const struct record_cache *c, unsigned index,
			uint32_t hash, const void *previous);

/* Calls `each` for the records that are in an index, the oldest first. */
void record_cache_each(const struct record_cache *c,
		       void (*each)(void *owner, const void *record),
		       void *owner);

/* Returns the bytes in use, in memory and on the disk. */
size_t record_cache_bytes(const struct record_cache *c);
/* Whether the record is among the next to be evicted if the cache cannot grow.
 * Any other record outlives the addition of an eighth of the cache's size. */
bool record_cache_is_old(const struct record_cache *c, const void *record);

/* Records that somebody has asked for the record. */
void record_cache_note_use(void *record);
/* Whether most of the prefetched records that were evicted lately had never
 * been used.  More prefetching would then be wasted too. */
bool record_cache_is_thrashing(const struct record_cache *c);
