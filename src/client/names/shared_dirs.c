/* Implements shared_dirs.h. */
#include "client/names/shared_dirs.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "wire/name_order.h"

enum { PARTS_MEMORY = 16 << 20, SPLITS_MEMORY = 64 << 20 };

struct splits {
	uint64_t position;
	uint32_t n;
	schema_bytes at[]; /* their bytes follow */
};

void shared_dirs_init(struct shared_dirs *d)
{
	*d = (struct shared_dirs){ 0 };
	record_cache_init(&d->parts,
			  &(struct region_options){ .memory = PARTS_MEMORY });
	map_init(&d->splits);
}

static void drop_splits(struct shared_dirs *d)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&d->splits, &at)))
		free(slot->value);
	map_close(&d->splits);
	map_init(&d->splits);
	d->splits_bytes = 0;
}

void shared_dirs_close(struct shared_dirs *d)
{
	drop_splits(d);
	record_cache_close(&d->parts);
}

struct part_use *shared_dirs_use(struct shared_dirs *d, uint64_t dir,
				 uint32_t index)
{
	const uint32_t hash =
		(uint32_t)XXH3_64bits_withSeed(&dir, sizeof(dir), index);
	struct part_use *u = NULL;

	while ((u = record_cache_find(&d->parts, 0, hash, u)))
		if (u->dir == dir && u->index == index)
			return u;
	u = record_cache_add(&d->parts, sizeof(*u), false);
	u->dir = dir;
	u->index = index;
	record_cache_link(&d->parts, u, 0, hash);
	return u;
}

void shared_dirs_set_splits(struct shared_dirs *d, uint64_t dir,
			    const struct names_reply *r)
{
	const schema_bytes *from = r->splits.at;
	size_t bytes = sizeof(struct splits);
	struct splits *s;
	char *to;

	for (size_t i = 0; i < r->splits.n; i++)
		bytes += sizeof(*from) + from[i].len;
	if (d->splits_bytes + bytes > SPLITS_MEMORY)
		drop_splits(d);
	d->splits_bytes += bytes;
	s = mem_alloc(bytes);
	s->position = r->position;
	s->n = (uint32_t)r->splits.n;
	to = (char *)(s->at + s->n);
	for (size_t i = 0; i < s->n; i++) {
		s->at[i] = (schema_bytes){ to, from[i].len };
		if (from[i].len)
			to = mempcpy(to, from[i].ptr, from[i].len);
	}
	free(map_put(&d->splits, dir, s));
}

struct part shared_dirs_route(const struct shared_dirs *d,
			      const struct names_request *req)
{
	const struct splits *s = map_get(&d->splits, req->dir);
	struct part p = { .count = 1 };
	uint32_t high, mid;

	if (!s || s->position < req->position)
		return p;
	p.count += s->n;
	for (high = s->n; p.index < high;) {
		mid = (p.index + high) / 2;
		if (name_order(s->at[mid], req->name) <
		    (req->wanted == NAMES_AFTER))
			p.index = mid + 1;
		else
			high = mid;
	}
	if (p.index)
		p.after = s->at[p.index - 1];
	if (p.index < s->n)
		p.until = s->at[p.index];
	return p;
}
