/*
 * The pages that were used last, cached or not, in the order of their use.  The
 * *depth* of a page is the size of the smallest LRU cache that would hold it.
 *
 * The stack has only a sample of the pages, each of which stands for `stride`
 * pages.  So it needs less than 1 MiB for a cache of any size.  An operation
 * takes logarithmic amortized time.
 *
 * Pure; not thread-safe.  Units: bytes and milliseconds.
 */
#pragma once

#include "base/map.h"

struct lru_page {
	uint64_t key;
	uint64_t weight; /* the bytes that it stands for; 0: an empty slot */
	uint64_t used_ms;

	/* For the caller. */
	uint32_t from, to; /* the bytes of the page that were used last */
	uint8_t outcome;   /* of that use */
};

struct lru_stack {
	/* A power of two.  The keys of the sample are its multiples. */
	uint64_t stride;

	/* private */
	struct lru_page *pages; /* the oldest first */
	uint64_t *sums;         /* of their weights, as a Fenwick tree */
	size_t n, slots;
	uint64_t weight;
	struct map by_key;
};

void lru_stack_init(struct lru_stack *s);
void lru_stack_close(struct lru_stack *s);

/* The key of a file's first page.  Its other pages have the following keys. */
uint64_t lru_stack_key(uint64_t file);

/* NULL: not known.  Valid until the next push. */
struct lru_page *lru_stack_find(const struct lru_stack *s, uint64_t key);
uint64_t lru_stack_depth(const struct lru_stack *s, const struct lru_page *p);

/* Puts a page on top, in place of any with the same key.  This may change the
 * stride, and forget pages that are deeper than `reach`. */
void lru_stack_push(struct lru_stack *s, struct lru_page page, uint64_t reach);

/* When the page at `depth` was used, or the deepest page; 0: there is none. */
uint64_t lru_stack_time_at(const struct lru_stack *s, uint64_t depth);
