/*
 * Implements lru_stack.h.  A push empties the page's old slot, and takes the
 * next one of an array.  The array is compacted when it is full.
 */

#include "core/policy/lru_stack.h"

#include <assert.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"

enum { MIN_SLOTS = 64, MAX_SLOTS = 8192, MAX_PAGES = MAX_SLOTS / 4 * 3 };

static void lru_stack_allocate(struct lru_stack *s, size_t slots,
			       uint64_t stride)
{
	*s = (struct lru_stack){
		.stride = stride,
		.pages = mem_array(slots, sizeof(*s->pages)),
		.sums = mem_array(slots, sizeof(*s->sums)),
		.slots = slots,
	};
}

void lru_stack_init(struct lru_stack *s)
{
	lru_stack_allocate(s, MIN_SLOTS, 1);
}

void lru_stack_close(struct lru_stack *s)
{
	free(s->pages);
	free(s->sums);
	map_close(&s->by_key);
}

uint64_t lru_stack_key(uint64_t file)
{
	for (int round = 0; round < 3; round++) {
		file *= UINT64_C(0x9e3779b97f4a7c15);
		file ^= file >> 32;
	}
	return file;
}

struct lru_page *lru_stack_find(const struct lru_stack *s, uint64_t key)
{
	return map_get(&s->by_key, key);
}

uint64_t lru_stack_depth(const struct lru_stack *s, const struct lru_page *p)
{
	uint64_t depth = s->weight;

	for (size_t i = (size_t)(p - s->pages); i; i &= i - 1)
		depth -= s->sums[i - 1];
	return depth;
}

/* The slot of the page at `depth`, or of the deepest one. */
static size_t lru_stack_slot_at(const struct lru_stack *s, uint64_t depth)
{
	uint64_t below = excess(s->weight, most(depth, 1));
	size_t i = 0;

	for (size_t step = s->slots / 2; step; step /= 2) {
		if (s->sums[i + step - 1] > below)
			continue;
		i += step;
		below -= s->sums[i - 1];
	}
	assert(i < s->n && s->pages[i].weight);
	return i;
}

uint64_t lru_stack_time_at(const struct lru_stack *s, uint64_t depth)
{
	return s->weight ? s->pages[lru_stack_slot_at(s, depth)].used_ms : 0;
}

/* Adds `change` to the sums, modulo 2^64. */
static void lru_stack_count(struct lru_stack *s, const struct lru_page *p,
			    uint64_t change)
{
	s->weight += change;
	for (size_t i = (size_t)(p - s->pages); i < s->slots; i |= i + 1)
		s->sums[i] += change;
}

static void lru_stack_append(struct lru_stack *s, struct lru_page page)
{
	struct lru_page *p = &s->pages[s->n++];

	assert(page.weight && s->n <= s->slots);
	*p = page;
	lru_stack_count(s, p, p->weight);
	p = map_put(&s->by_key, p->key, p);
	if (p) {
		lru_stack_count(s, p, 0 - p->weight);
		p->weight = 0;
	}
}

/* Also chooses the stride with which the sample covers `reach`. */
static void lru_stack_compact(struct lru_stack *s, uint64_t reach)
{
	struct lru_stack old = *s;
	const size_t first = lru_stack_slot_at(s, reach);
	size_t pages = 0, slots = MIN_SLOTS;
	uint64_t thinning = 1;

	for (size_t i = first; i < old.n; i++)
		pages += old.pages[i].weight != 0;
	while (slots < least(4 * pages, MAX_SLOTS))
		slots *= 2;
	if (pages > MAX_PAGES)
		thinning = 2;
	lru_stack_allocate(s, slots, old.stride * thinning);
	if (pages < MAX_PAGES / 4 && s->stride > 1)
		s->stride /= 2;
	for (size_t i = first; i < old.n; i++) {
		old.pages[i].weight *= thinning;
		if (old.pages[i].weight && old.pages[i].key % s->stride == 0)
			lru_stack_append(s, old.pages[i]);
	}
	lru_stack_close(&old);
}

void lru_stack_push(struct lru_stack *s, struct lru_page page, uint64_t reach)
{
	lru_stack_append(s, page);
	while (s->n == s->slots)
		lru_stack_compact(s, reach);
}
