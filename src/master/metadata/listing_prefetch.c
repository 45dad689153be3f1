#include "master/metadata/listing_prefetch.h"

#include <stdlib.h>

#include "base/mem.h"

enum {
	MAX_DIRS = 4096,
	FORGET_MS = 60000,
	FIRST = 2,      /* lookups before a listing */
	FACTOR = 8,     /* as many again before the next one */
	PAGES_EACH = 4, /* of a listing for each lookup */
	BESIDE = 8,     /* directories, after the first */
};

/* A directory in which names were looked up, or which has such below it. */
struct looked {
	struct list link; /* in by_age */
	uint64_t dir;
	uint64_t since_ms; /* when it was looked into last */
	unsigned lookups;
	unsigned next;  /* so many lookups are worth another listing */
	unsigned worth; /* directories in it that were listed for lookups */
	bool listed;    /* to its end, after lookups */
	bool tried;     /* listing_prefetch_try() has said yes */
};

void listing_prefetch_init(struct listing_prefetch *i)
{
	map_init(&i->by_dir);
	list_init(&i->by_age);
}

static void looked_forget(struct listing_prefetch *i, struct looked *d)
{
	map_remove(&i->by_dir, d->dir);
	list_remove(&d->link);
	free(d);
}

void listing_prefetch_close(struct listing_prefetch *i)
{
	while (!list_empty(&i->by_age))
		looked_forget(i,
			      list_entry(i->by_age.next, struct looked, link));
	map_close(&i->by_dir);
}

/* Begins anew with one that was not looked into for a while. */
static struct looked *looked_get(struct listing_prefetch *i, uint64_t dir,
				 uint64_t now_ms)
{
	struct looked *d = map_get(&i->by_dir, dir);

	if (d && now_ms - d->since_ms >= FORGET_MS) {
		looked_forget(i, d);
		d = NULL;
	}
	if (d) {
		list_remove(&d->link);
	} else {
		if (i->by_dir.used == MAX_DIRS)
			looked_forget(i, list_entry(i->by_age.next,
						    struct looked, link));
		d = mem_alloc(sizeof(*d));
		d->dir = dir;
		d->next = FIRST;
		map_put(&i->by_dir, dir, d);
	}
	d->since_ms = now_ms;
	list_push_back(&i->by_age, &d->link);
	return d;
}

unsigned listing_prefetch_note(struct listing_prefetch *i, uint64_t dir,
			       uint64_t now_ms)
{
	struct looked *d = looked_get(i, dir, now_ms);

	if (++d->lookups < d->next)
		return 0;
	d->next *= FACTOR;
	return d->lookups * PAGES_EACH;
}

unsigned listing_prefetch_listed(struct listing_prefetch *i, uint64_t dir,
				 uint64_t parent, uint64_t now_ms)
{
	struct looked *d = map_get(&i->by_dir, dir);

	if (!d || d->listed || d->lookups < FIRST ||
	    now_ms - d->since_ms >= FORGET_MS)
		return 0;
	d->listed = true;
	return looked_get(i, parent, now_ms)->worth++ ? BESIDE : 0;
}

bool listing_prefetch_try(struct listing_prefetch *i, uint64_t dir,
			  uint64_t now_ms)
{
	struct looked *d = looked_get(i, dir, now_ms);
	bool first = !d->tried;

	d->tried = true;
	return first;
}
