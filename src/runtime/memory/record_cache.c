/*
 * Records are appended to a ring, and chained in two hash tables.
 *
 * The tables grow by linear hashing: each new record splits at most one bucket.
 * The ring is extended when the head reaches its end.  If that fails, the head
 * wraps around and overwrites the oldest records.  The space of an unlinked
 * record is reused only then.
 */
#include "runtime/memory/record_cache.h"

#include <assert.h>
#include <string.h>

enum {
	UNIT = 8, /* A reference is a record's offset in units; 0 is null. */
	BUCKETS_FIRST = 256,
	BUCKETS_SHARE = 12, /* The buckets get this fraction of the space. */
	WASTE_MAX = 4096,
};
#define RING_BYTES_MAX ((size_t)UINT32_MAX * UNIT - (1 << 20))

/* Directly precedes its record. */
struct header {
	uint32_t next[RECORD_INDEXES], hash[RECORD_INDEXES];
	uint16_t bytes; /* up to the next header */
	uint8_t linked; /* one bit for each index */
	bool prefetched : 1;
	bool used       : 1;
};

/* The offset of the first header, which aligns the records. */
#define RING_START (UNIT - sizeof(struct header) % UNIT)

struct bucket {
	uint32_t first[RECORD_INDEXES];
};

static struct header *header_of(const void *record)
{
	return (struct header *)(uintptr_t)record - 1;
}

static struct header *header_at(const struct record_cache *c, uint32_t ref)
{
	return header_of(c->ring.base + (size_t)ref * UNIT);
}

static uint32_t ref_of(const struct record_cache *c, const void *record)
{
	return (uint32_t)((size_t)((const char *)record - c->ring.base) / UNIT);
}

void record_cache_init(struct record_cache *c, const struct region_options *o)
{
	const size_t memory =
		o->memory < RING_BYTES_MAX ? o->memory : RING_BYTES_MAX;
	const size_t most = RING_BYTES_MAX - memory;
	const size_t disk = o->disk < most ? o->disk : most;
	const struct region_options buckets = {
		.memory = memory / BUCKETS_SHARE,
		.disk = disk / BUCKETS_SHARE,
		.dir = o->dir,
	};
	const struct region_options ring = {
		.memory = memory - buckets.memory,
		.disk = disk - buckets.disk,
		.dir = o->dir,
	};

	assert(ring.memory > RECORD_BYTES_MAX);
	*c = (struct record_cache){ .head = RING_START,
				    .n_buckets = BUCKETS_FIRST };
	region_init(&c->ring, &ring);
	region_init(&c->buckets, &buckets);
}

void record_cache_close(struct record_cache *c)
{
	region_close(&c->ring);
	region_close(&c->buckets);
}

/* The time of the last check is not part of the cache's contents. */
static void check_regions(const struct record_cache *c)
{
	region_check((struct region *)(uintptr_t)&c->ring);
	region_check((struct region *)(uintptr_t)&c->buckets);
}

/* ---- the indexes ---- */

/* The greatest power of two that is at most the number of buckets. */
static uint32_t buckets_round(const struct record_cache *c)
{
	return UINT32_C(1) << (31 - __builtin_clz(c->n_buckets));
}

static uint32_t *chain_of(const struct record_cache *c, unsigned index,
			  uint32_t hash)
{
	const uint32_t round = buckets_round(c);
	uint32_t at = hash & (2 * round - 1);

	if (at >= c->n_buckets)
		at -= round;
	return &((struct bucket *)(void *)c->buckets.base)[at].first[index];
}

/* Adds a bucket.  The records that move to it keep their order. */
static void split_bucket(struct record_cache *c)
{
	struct bucket *buckets = (void *)c->buckets.base;
	const uint32_t round = buckets_round(c), new = c->n_buckets++;
	uint32_t *from, *to;
	struct header *h;

	for (unsigned i = 0; i < RECORD_INDEXES; i++) {
		from = &buckets[new - round].first[i];
		to = &buckets[new].first[i];
		while (*from) {
			h = header_at(c, *from);
			if (!(h->hash[i] & round)) {
				from = &h->next[i];
				continue;
			}
			*to = *from;
			*from = h->next[i];
			to = &h->next[i];
			*to = 0;
		}
	}
}

void record_cache_unlink(struct record_cache *c, void *record, unsigned index)
{
	const uint32_t ref = ref_of(c, record);
	struct header *h = header_of(record);
	uint32_t *link;

	if (!(h->linked & 1U << index))
		return;
	link = chain_of(c, index, h->hash[index]);
	while (*link != ref)
		link = &header_at(c, *link)->next[index];
	*link = h->next[index];
	h->linked &= (uint8_t)~(1U << index);
}

void record_cache_link(struct record_cache *c, void *record, unsigned index,
		       uint32_t hash)
{
	uint32_t *chain = chain_of(c, index, hash);
	struct header *h = header_of(record);

	record_cache_unlink(c, record, index);
	h->hash[index] = hash;
	h->next[index] = *chain;
	h->linked |= (uint8_t)(1U << index);
	*chain = ref_of(c, record);
}

void *record_cache_find(const struct record_cache *c, unsigned index,
			uint32_t hash, const void *previous)
{
	struct header *h;
	uint32_t ref;

	check_regions(c);
	ref = previous ? header_of(previous)->next[index]
		       : *chain_of(c, index, hash);
	for (; ref; ref = h->next[index]) {
		h = header_at(c, ref);
		if (h->hash[index] == hash)
			return h + 1;
	}
	return NULL;
}

/* ---- the ring ---- */

static void evict_oldest(struct record_cache *c)
{
	struct header *h = (void *)(c->ring.base + c->tail);

	if (h->linked && h->prefetched && !h->used)
		c->waste += c->waste < WASTE_MAX;
	else if (h->prefetched && c->waste)
		c->waste--;
	if (h->linked && c->evicting)
		c->evicting(c, h + 1);
	for (unsigned i = 0; i < RECORD_INDEXES; i++)
		record_cache_unlink(c, h + 1, i);
	c->tail += h->bytes;
	c->n_records--;
}

static void make_room(struct record_cache *c, size_t bytes)
{
	for (;;) {
		while (c->tail < c->end && c->tail < c->head + bytes)
			evict_oldest(c);
		if (c->head + bytes <= c->ring.size)
			return;
		if (!region_grow(&c->ring)) {
			c->end = c->head;
			c->head = c->tail = RING_START;
		} else if (c->buckets.size <
			   c->ring.size / (BUCKETS_SHARE - 1)) {
			region_grow(&c->buckets);
		}
	}
}

/* If the buckets have no space left, the chains get longer. */
static void grow_indexes(struct record_cache *c)
{
	if (c->n_records > c->n_buckets &&
	    c->n_buckets < c->buckets.size / sizeof(struct bucket))
		split_bucket(c);
}

void *record_cache_add(struct record_cache *c, size_t size, bool prefetched)
{
	const size_t bytes =
		(sizeof(struct header) + size + UNIT - 1) / UNIT * UNIT;
	struct header *h;

	assert(size <= RECORD_BYTES_MAX);
	check_regions(c);
	make_room(c, bytes);
	h = memset(c->ring.base + c->head, 0, bytes);
	h->bytes = (uint16_t)bytes;
	h->prefetched = prefetched;
	c->head += bytes;
	c->n_records++;
	grow_indexes(c);
	return h + 1;
}

void record_cache_each(const struct record_cache *c,
		       void (*each)(void *owner, const void *record),
		       void *owner)
{
	const size_t laps[][2] = { { c->tail, c->end },
				   { RING_START, c->head } };
	const struct header *h;

	check_regions(c);
	for (size_t i = 0; i < 2; i++) {
		for (size_t at = laps[i][0]; at < laps[i][1]; at += h->bytes) {
			h = (const void *)(c->ring.base + at);
			if (h->linked)
				each(owner, h + 1);
		}
	}
}

size_t record_cache_bytes(const struct record_cache *c)
{
	return (c->head > c->end ? c->head : c->end) +
	       c->n_buckets * sizeof(struct bucket);
}

bool record_cache_is_old(const struct record_cache *c, const void *record)
{
	const size_t at = (size_t)((const char *)record - c->ring.base);

	return (at + c->ring.size - c->head) % c->ring.size <
	       c->ring.size / 8 + 2 * RECORD_BYTES_MAX;
}

/* A needless store would make the kernel write the page to the disk. */
void record_cache_note_use(void *record)
{
	struct header *h = header_of(record);

	if (h->prefetched && !h->used)
		h->used = true;
}

bool record_cache_is_thrashing(const struct record_cache *c)
{
	return c->waste > WASTE_MAX / 2;
}
