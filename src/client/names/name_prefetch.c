/*
 * Counts the lookups in each directory, and spends them on pages.
 *
 * A directory is listed from its start, with one page in flight.  After its
 * last page or an error, further lookups start another pass.
 */
#include "client/names/name_prefetch.h"

#include <stdlib.h>
#include <sys/stat.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "client/operations.h"
#include "runtime/report/metrics.h"

enum {
	/* Lookups per page.  A page costs a master as much as about 30 lookups,
	 * so at the highest price useless pages add half to its work. */
	PRICE_MIN = 3,
	PRICE_MAX = 64,
	PAGES_IN_FLIGHT = 8,
	DIRS_MEMORY = 16 << 20, /* for about 300,000 directories */
};

struct dir_state {
	uint64_t id;
	uint64_t after; /* where the next page starts; 0: at the beginning */
	uint32_t lookups, price;
};

struct page_fetch {
	struct cluster_call call;
	struct name_prefetch *owner; /* NULL once that is freed */
	uint64_t dir;
};

struct name_prefetch {
	struct name_prefetch_options o;
	struct record_cache dirs; /* struct dir_state */
	struct map fetches;       /* struct page_fetch, by directory */
};

struct name_prefetch *name_prefetch_new(const struct name_prefetch_options *o)
{
	struct name_prefetch *p = mem_alloc(sizeof(*p));

	p->o = *o;
	record_cache_init(&p->dirs,
			  &(struct region_options){ .memory = DIRS_MEMORY });
	map_init(&p->fetches);
	return p;
}

void name_prefetch_free(struct name_prefetch *p)
{
	struct page_fetch *fetch;
	struct map_slot *slot;
	size_t at = 0;

	if (!p)
		return;
	while ((slot = map_next(&p->fetches, &at))) {
		fetch = slot->value;
		fetch->owner = NULL;
		client_cancel(&fetch->call);
	}
	map_close(&p->fetches);
	record_cache_close(&p->dirs);
	free(p);
}

static struct dir_state *dir_state_of(struct name_prefetch *p, uint64_t dir)
{
	const uint32_t hash = (uint32_t)XXH3_64bits(&dir, sizeof(dir));
	struct dir_state *d = NULL;

	while ((d = record_cache_find(&p->dirs, 0, hash, d)))
		if (d->id == dir)
			return d;
	d = record_cache_add(&p->dirs, sizeof(*d), false);
	*d = (struct dir_state){ .id = dir, .price = PRICE_MIN };
	record_cache_link(&p->dirs, d, 0, hash);
	return d;
}

static void on_page(struct cluster_call *call, int code, const void *reply);

static bool fetch_if_earned(struct name_prefetch *p, struct dir_state *d)
{
	struct page_fetch *fetch;
	uint32_t price;

	mutex_lock_optional(p->o.lock);
	price = names_are_thrashing(p->o.names) ? PRICE_MAX : d->price;
	mutex_unlock_optional(p->o.lock);
	if (d->lookups < price || p->fetches.used == PAGES_IN_FLIGHT ||
	    map_get(&p->fetches, d->id))
		return false;
	d->lookups -= price;
	fetch = mem_alloc(sizeof(*fetch));
	fetch->owner = p;
	fetch->dir = d->id;
	map_put(&p->fetches, d->id, fetch);
	client_run(p->o.client, &fetch->call,
		   client_list(&(struct client_list){
			   .id = d->id,
			   .after = d->after,
			   .entries = CLIENT_ENTRIES_KNOWN,
			   .transient_dirs = true,
			   .session = p->o.session,
		   }),
		   on_page);
	return true;
}

/* Whether the cache has this entry, or a later reply about its name. */
static bool is_cached(const struct name_prefetch *p, uint64_t dir,
		      const struct dirent *e, struct lease_stamp stamp)
{
	struct known_name k;

	return names_peek(p->o.names, dir, e->name, &k) &&
	       (k.stamp.position > stamp.position ||
		(k.attr.id == e->attr.id && k.stamp.lasting &&
		 leases_is_valid(p->o.leases, k.attr.id, k.stamp)));
}

/* Returns the number of names that were not cached yet.  A change may have
 * overtaken the page.  Its lease does not cover subdirectories. */
static size_t store_page(struct name_prefetch *p, uint64_t dir,
			 const struct list_reply *page)
{
	struct lease_stamp stamp = { 0 };
	const struct dirent *e;
	size_t added = 0;

	mutex_lock_optional(p->o.lock);
	for (size_t i = 0; i < page->entries.n; i++) {
		e = &page->entries.at[i];
		if (S_ISDIR(e->attr.mode))
			continue;
		if (!stamp.position)
			stamp = leases_stamp_entry(p->o.leases, dir, &e->attr,
						   page->leased, true);
		if (!leases_is_valid(p->o.leases, e->attr.id, stamp) ||
		    is_cached(p, dir, e, stamp))
			continue;
		names_put_ahead(p->o.names, dir, e, stamp);
		added++;
	}
	mutex_unlock_optional(p->o.lock);
	metric_add(METRIC_metadata_prefetched, added);
	return added;
}

static void continue_after(struct name_prefetch *p, uint64_t dir,
			   const struct list_reply *page)
{
	const size_t n = page->entries.n;
	const size_t added =
		page->change && page->leased ? store_page(p, dir, page) : 0;
	const struct dirent *last =
		page->more && n ? &page->entries.at[n - 1] : NULL;
	struct dir_state *d = dir_state_of(p, dir);

	if (added > n / 8)
		d->price = PRICE_MIN;
	else
		d->price = d->price < PRICE_MAX / 2 ? 2 * d->price : PRICE_MAX;
	if (!last) {
		d->after = d->lookups = 0;
		return;
	}
	d->after = last->cursor ? last->cursor : last->attr.id;
	if (!p->o.paged)
		fetch_if_earned(p, d);
}

/* A failure counts as an empty last page. */
static void on_page(struct cluster_call *call, int code, const void *reply)
{
	struct page_fetch *fetch = container_of(call, struct page_fetch, call);
	static const struct list_reply empty;
	const struct list_reply *page = code ? &empty : reply;
	struct name_prefetch *p = fetch->owner;

	if (p) {
		map_remove(&p->fetches, fetch->dir);
		continue_after(p, fetch->dir, page);
		if (p->o.paged)
			p->o.paged(p->o.owner, page->entries.n);
	}
	free(fetch);
}

bool name_prefetch_note_miss(struct name_prefetch *p, uint64_t dir)
{
	struct dir_state *d = dir_state_of(p, dir);

	d->lookups++;
	return fetch_if_earned(p, d);
}

bool name_prefetch_is_fetching(const struct name_prefetch *p, uint64_t dir)
{
	return map_get(&p->fetches, dir) != NULL;
}

/* Lookups of subdirectories do not count, because a page saves none of them. */
void name_prefetch_note_lookup(struct name_prefetch *p, uint64_t dir,
			       const struct lookup_reply *reply)
{
	if (p && reply->attr.id && !S_ISDIR(reply->attr.mode) &&
	    reply->change && reply->leased)
		name_prefetch_note_miss(p, dir);
}
