/*
 * Implements key_ranges.h.
 *
 * A range is a serial listing that starts after a guessed key (key_guess.h). It
 * pauses when it has passed the start of the next range.  Pages are delivered
 * from the first range, the head.  The next range replaces the head only if it
 * has listed the very entry that was delivered last, and it continues after
 * that entry.  So a wrong guess costs a request, but never a name.
 *
 * Failures: if a page fails, is not sorted or ignores the start, the head lists
 * the rest alone, one page for each request of the caller.
 */
#include "ufs/http/key_ranges.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"
#include "codec/base64.h"
#include "runtime/secrets/secret.h"
#include "ufs/http/key_guess.h"

enum {
	PAGE_KEYS = 1000,
	MAX_RANGE_PAGES = 16, /* that a guess aims at */
	MAX_REQUESTS = 24,    /* in flight for one listing */
	/* A range pauses if it and those before it hold so many pages of
	 * PAGE_KEYS. */
	WINDOW_PAGES = 256,
	HEAD_PAGES = 4, /* The head may always hold these. */
	/* Of all listings of a storage together: about 80 MB. */
	MAX_PAGES = 512,
	/* A range wastes at most one request.  These credits, in thousandths of
	 * a request, keep the waste below 30 % of the useful requests. */
	PAGE_CREDIT = 280,
	RANGE_COST = 1000 + PAGE_CREDIT,
	IDLE_MS = 60000, /* before an abandoned listing is dropped */
};

struct range_page {
	struct list link;
	struct keys_listing keys;
};

struct range {
	struct list link;
	struct ranged_listing *listing;
	enum { RANGE_IDLE, RANGE_FETCHING, RANGE_ENDED, RANGE_DROPPED } state;
	char *start; /* NULL: it continues the caller's serial listing */
	char *last;  /* the greatest key so far, or NULL */
	/* Where a new range might start, and the least that it should cover. */
	char *split, *split_end;
	struct list pages;
	unsigned n_pages;
	struct ufs_req req;
	struct keys_listing arriving;
};

struct ranged_listing {
	struct list link;
	struct key_ranges *all;
	uint64_t id;
	enum { LISTING_PARALLEL, LISTING_SERIAL, LISTING_ENDED } state;
	char *path, *stem, *prefix;
	enum ufs_listing kind;
	unsigned limit;     /* of keys in a page */
	char *token;        /* of the next page to deliver */
	struct list ranges; /* by their start */
	unsigned requests;  /* in flight, also of dropped ranges */
	unsigned n_pages, fetched;
	int64_t credit;
	/* The entry that was delivered last; NULL if no range can follow it. */
	char *last, *last_version;
	struct ufs_req *waiter;
	struct timer timer; /* serves `waiter`, or else ends the listing */
};

static void listing_step(struct ranged_listing *g);
static void listing_on_page(struct ufs_req *req, ssize_t rv);

static void string_set(char **to, const char *s)
{
	free(*to);
	*to = s ? mem_str(s) : NULL;
}

static bool string_is(const char *a, const char *b)
{
	return a && b ? strcmp(a, b) == 0 : a == b;
}

/* ---- pages ---- */

/* Versions of a key repeat it, and Google includes the start. */
static bool page_is_sorted(const struct keys_listing *l, const char *from)
{
	for (size_t i = 0; i < l->n_objects; i++)
		if (strcmp(i ? l->objects[i - 1].key : from,
			   l->objects[i].key) > 0)
			return false;
	for (size_t i = 0; i < l->n_prefixes; i++)
		if (strcmp(i ? l->prefixes[i - 1] : from, l->prefixes[i]) > 0)
			return false;
	return !l->reordered;
}

static const char *page_first(const struct keys_listing *l)
{
	if (l->n_prefixes &&
	    (!l->n_objects || strcmp(l->prefixes[0], l->objects[0].key) < 0))
		return l->prefixes[0];
	return l->n_objects ? l->objects[0].key : "";
}

/* Removes the entries up to this one.  Returns false if the page lacks it. */
static bool page_cut(struct keys_listing *l, const char *key,
		     const char *version)
{
	size_t objects = 0, prefixes = 0;
	bool found = false;

	for (; !found && objects < l->n_objects &&
	       strcmp(l->objects[objects].key, key) <= 0;
	     objects++)
		found = string_is(l->objects[objects].key, key) &&
			string_is(l->objects[objects].version_id, version);
	for (; prefixes < l->n_prefixes &&
	       strcmp(l->prefixes[prefixes], key) <= 0;
	     prefixes++)
		found |= string_is(l->prefixes[prefixes], key);
	if (!found || l->n_nuls) /* Their places are unknown. */
		return false;
	for (size_t i = 0; i < l->n_objects; i++) {
		if (i < objects)
			keys_object_close(&l->objects[i]);
		else
			l->objects[i - objects] = l->objects[i];
	}
	for (size_t i = 0; i < l->n_prefixes; i++) {
		if (i < prefixes)
			free(l->prefixes[i]);
		else
			l->prefixes[i - prefixes] = l->prefixes[i];
	}
	l->n_objects -= objects;
	l->n_prefixes -= prefixes;
	return true;
}

static void page_free(struct range_page *p)
{
	keys_listing_close(&p->keys);
	free(p);
}

/* ---- ranges ---- */

/* Takes ownership of `start` and `token`. */
static void range_add(struct ranged_listing *g, struct list *after, char *start,
		      char *token)
{
	struct range *r = mem_alloc(sizeof(*r));

	r->listing = g;
	r->start = start;
	r->req = (struct ufs_req){ .path = g->path,
				   .stem = g->stem,
				   .listing = g->kind,
				   .limit = g->limit,
				   .after = start,
				   .raw = &r->arriving };
	r->req.token = token;
	list_init(&r->pages);
	list_push_front(after, &r->link);
}

static struct range *range_next(const struct range *r)
{
	return r->link.next == &r->listing->ranges
		       ? NULL
		       : list_entry(r->link.next, struct range, link);
}

static struct range *listing_head(const struct ranged_listing *g)
{
	assert(!list_empty(&g->ranges));
	return list_entry(g->ranges.next, struct range, link);
}

static struct keys_listing *range_first_page(const struct range *r)
{
	assert(r->n_pages);
	return &list_entry(r->pages.next, struct range_page, link)->keys;
}

static struct range_page *range_take_page(struct range *r)
{
	assert(r->n_pages);
	r->n_pages--;
	r->listing->n_pages--;
	return list_entry(list_pop_front(&r->pages), struct range_page, link);
}

static void range_free(struct range *r)
{
	keys_listing_close(&r->arriving);
	ufs_req_close(&r->req);
	free(r->start);
	free(r->last);
	free(r->split);
	free(r->split_end);
	free(r);
}

static void range_drop(struct range *r)
{
	const struct key_ranges *k = r->listing->all;

	list_remove(&r->link);
	while (r->n_pages)
		page_free(range_take_page(r));
	if (r->state != RANGE_FETCHING) {
		range_free(r);
		return;
	}
	r->state = RANGE_DROPPED;
	k->driver->cancel(k->ufs, &r->req);
}

static bool range_has_reached_next(const struct range *r)
{
	const struct range *next = range_next(r);

	return next && r->last && strcmp(r->last, next->start) > 0;
}

static void range_fetch(struct range *r)
{
	const struct key_ranges *k = r->listing->all;

	assert(r->state == RANGE_IDLE);
	r->state = RANGE_FETCHING;
	r->listing->requests++;
	k->driver->list(k->ufs, &r->req, listing_on_page);
}

/* Early ranges are short, because the listing may end soon. */
static void range_plan_split(struct range *r, const struct keys_listing *page)
{
	const struct ranged_listing *g = r->listing;
	const unsigned pages = MIN(g->fetched, MAX_RANGE_PAGES);
	const char *from = r->last    ? r->last
			   : r->start ? r->start
				      : page_first(page);
	const size_t top = strlen(g->prefix);

	free(r->split);
	free(r->split_end);
	r->split = key_guess(page, from, top, pages);
	r->split_end = key_guess(page, from, top, pages + pages / 2);
	/* Servers disagree about a start within a common prefix. */
	if (r->split && !g->stem)
		*strchrnul(r->split + top, '/') = '\0';
}

static void range_try_split(struct range *r)
{
	const struct range *next = range_next(r);
	struct ranged_listing *g = r->listing;
	struct keys_cursor cursor;

	if (g->credit < RANGE_COST || !r->split || !r->split_end ||
	    strcmp(r->split, r->last) <= 0 ||
	    (next && (strcmp(r->split, next->start) >= 0 ||
		      strcmp(r->split_end, next->start) >= 0)))
		return;
	g->credit -= RANGE_COST;
	keys_cursor_read(&cursor, g->token);
	range_add(g, &r->link, r->split, keys_cursor_of_range(&cursor));
	r->split = NULL;
}

/* ---- a listing ---- */

static void listing_release(struct ranged_listing *g)
{
	struct key_ranges *k = g->all;

	if (g->state != LISTING_ENDED || g->requests)
		return;
	list_remove(&g->link);
	free(g->path);
	free(g->stem);
	free(g->prefix);
	free(g->token);
	free(g->last);
	free(g->last_version);
	free(g);
	if (k->closed && list_empty(&k->listings))
		k->closed(k->ufs);
}

static void listing_drop_ranges(struct ranged_listing *g, struct list *from)
{
	for (struct list *next; from != &g->ranges; from = next) {
		next = from->next;
		range_drop(list_entry(from, struct range, link));
	}
}

static void listing_end(struct ranged_listing *g)
{
	g->state = LISTING_ENDED;
	loop_timer_stop(&g->timer);
	listing_drop_ranges(g, g->ranges.next);
	listing_release(g);
}

static void listing_on_timer(struct timer *t)
{
	struct ranged_listing *g =
		container_of(t, struct ranged_listing, timer);

	if (g->waiter)
		listing_step(g);
	else
		listing_end(g);
}

static void listing_set_waiter(struct ranged_listing *g, struct ufs_req *req)
{
	g->waiter = req;
	loop_timer_stop(&g->timer);
	loop_timer_start(g->all->ufs->env.loop, &g->timer, req ? 0 : IDLE_MS,
			 listing_on_timer);
}

/* Converts pages of this listing to pages of PAGE_KEYS. */
static unsigned listing_weigh(const struct ranged_listing *g, unsigned pages)
{
	return pages * g->limit / PAGE_KEYS;
}

/* The ranges that are needed first get the requests and the memory first. */
static void listing_fetch_ahead(struct ranged_listing *g)
{
	const struct list *listings = &g->all->listings;
	unsigned before = 0, total = 0;

	for (struct list *l = listings->next; l != listings; l = l->next) {
		const struct ranged_listing *other =
			list_entry(l, struct ranged_listing, link);

		total += listing_weigh(other, other->n_pages);
	}
	for (struct range *r = listing_head(g); r; r = range_next(r)) {
		before += r->n_pages;
		if (r->state == RANGE_ENDED ||
		    ((r != listing_head(g) || before >= HEAD_PAGES) &&
		     (listing_weigh(g, before) >= WINDOW_PAGES ||
		      total >= MAX_PAGES || g->requests >= MAX_REQUESTS)))
			return;
		if (range_has_reached_next(r))
			continue;
		if (r->state == RANGE_IDLE)
			range_fetch(r);
		if (total < MAX_PAGES)
			range_try_split(r);
	}
}

/* The head has delivered its pages, and has reached the next range.  Drops one
 * of the two, or returns false if that needs another page. */
static bool listing_join(struct ranged_listing *g)
{
	struct range *head = listing_head(g), *next = range_next(head);

	while (g->last && next->n_pages &&
	       strcmp(keys_listing_last(range_first_page(next)), g->last) < 0)
		page_free(range_take_page(next));
	if (!next->n_pages && next->state == RANGE_FETCHING)
		return false;
	if (g->last && next->n_pages &&
	    page_cut(range_first_page(next), g->last, g->last_version))
		range_drop(head);
	else
		range_drop(next);
	return true;
}

static void listing_note_last(struct ranged_listing *g,
			      const struct keys_listing *l)
{
	const struct keys_object *o =
		l->n_objects ? &l->objects[l->n_objects - 1] : NULL;
	const char *last = keys_listing_last(l);

	if (keys_listing_is_empty(l))
		return;
	string_set(&g->last, l->n_nuls ? NULL : last);
	string_set(&g->last_version,
		   o && o->key == last ? o->version_id : NULL);
}

/* The callback may close the storage. */
static void listing_deliver(struct ranged_listing *g)
{
	struct range_page *p = range_take_page(listing_head(g));
	struct keys_page page = { .module = g->all->module,
				  .bucket = g->all->bucket,
				  .prefix = g->prefix };
	struct ufs_req *req = g->waiter;
	int rv;

	listing_note_last(g, &p->keys);
	rv = keys_page_take(&page, &p->keys, req, &req->err);
	if (rv || !req->more) {
		listing_end(g);
	} else {
		keys_cursor_set_ranges(&req->token, g->id);
		string_set(&g->token, req->token);
		listing_set_waiter(g, NULL);
	}
	req->done(req, rv);
	keys_page_close(&page);
	page_free(p);
}

static void listing_step(struct ranged_listing *g)
{
	struct range *head = listing_head(g);

	while (!head->n_pages && range_has_reached_next(head) &&
	       listing_join(g))
		head = listing_head(g);
	if (g->state == LISTING_PARALLEL)
		listing_fetch_ahead(g);
	else if (g->waiter && !head->n_pages && head->state == RANGE_IDLE)
		range_fetch(head);
	if (g->waiter && head->n_pages)
		listing_deliver(g);
}

/* Returns false if the page is out of order. */
static bool range_keep_page(struct range *r)
{
	struct range_page *p = mem_alloc(sizeof(*p));
	struct ranged_listing *g = r->listing;

	p->keys = r->arriving;
	r->arriving = (struct keys_listing){ 0 };
	list_push_back(&r->pages, &p->link);
	r->n_pages++;
	g->n_pages++;
	g->fetched++;
	g->credit += PAGE_CREDIT;
	if (!p->keys.truncated)
		r->state = RANGE_ENDED;
	if (g->state != LISTING_PARALLEL ||
	    !page_is_sorted(&p->keys, r->last    ? r->last
				      : r->start ? r->start
						 : ""))
		return false;
	if (keys_listing_last(&p->keys)[0]) {
		range_plan_split(r, &p->keys);
		string_set(&r->last, keys_listing_last(&p->keys));
	}
	return true;
}

static void listing_on_page(struct ufs_req *req, ssize_t rv)
{
	struct range *r = container_of(req, struct range, req);
	struct ranged_listing *g = r->listing;
	struct ufs_req *waiter = g->waiter;

	g->requests--;
	if (r->state == RANGE_DROPPED) {
		range_free(r);
		listing_release(g);
		return;
	}
	r->state = RANGE_IDLE;
	if (rv && waiter && r == listing_head(g) && !r->n_pages) {
		waiter->err = req->err;
		waiter->is_rejected = req->is_rejected;
		listing_end(g);
		waiter->done(waiter, rv);
		return;
	}
	if (rv || !range_keep_page(r)) {
		g->state = LISTING_SERIAL;
		listing_drop_ranges(g, listing_head(g)->link.next);
	}
	listing_step(g);
}

static struct ranged_listing *listing_new(struct key_ranges *k,
					  const struct ufs_req *req)
{
	struct ranged_listing *g = mem_alloc(sizeof(*g));

	g->all = k;
	secret_random(&g->id, sizeof(g->id));
	g->id |= 1;
	g->path = mem_str(req->path);
	string_set(&g->stem, req->stem);
	g->prefix =
		mem_printf("%s%s%s%s", k->prefix, req->path,
			   req->path[0] ? "/" : "", req->stem ? req->stem : "");
	g->kind = req->listing;
	g->limit = MAX(k->page_keys, PAGE_KEYS);
	if (req->limit)
		g->limit = MIN(g->limit, req->limit);
	g->token = mem_str(req->token);
	g->fetched = UFS_SERIAL_PAGES;
	g->credit = (int64_t)UFS_SERIAL_PAGES * PAGE_CREDIT;
	list_init(&g->ranges);
	list_init(&g->timer.link);
	range_add(g, &g->ranges, NULL, mem_str(req->token));
	list_push_back(&k->listings, &g->link);
	return g;
}

/* A token may have passed through a client, which may also repeat a request. */
static struct ranged_listing *listing_find(const struct key_ranges *k,
					   const struct ufs_req *req,
					   uint64_t id)
{
	for (struct list *l = k->listings.next; l != &k->listings;
	     l = l->next) {
		struct ranged_listing *g =
			list_entry(l, struct ranged_listing, link);

		if (g->id == id && g->state != LISTING_ENDED && !g->waiter &&
		    string_is(g->token, req->token) &&
		    string_is(g->path, req->path) &&
		    string_is(g->stem, req->stem) && g->kind == req->listing)
			return g;
	}
	return NULL;
}

/* MinIO answers the second page of each range by scanning to the end of the
 * directory.  Its tokens contain this text, in ListObjectsV2 under base64. */
static bool cursor_is_of_minio(const struct keys_cursor *c)
{
	static const char mark[] = "minio_cache";
	struct text plain = { 0 };
	const bool found = memmem(c->at, c->len, mark, strlen(mark)) ||
			   (base64_decode(&plain, c->at, c->len) &&
			    memmem(plain.at, plain.len, mark, strlen(mark)));

	text_close(&plain);
	return found;
}

bool key_ranges_list(struct key_ranges *k, struct ufs_req *req,
		     ufs_done_fn done)
{
	struct ranged_listing *g;
	struct keys_cursor cursor;

	if (!req->ahead || (req->limit && req->limit < PAGE_KEYS))
		return false;
	keys_cursor_read(&cursor, req->token);
	if (cursor.pages < UFS_SERIAL_PAGES || !cursor.len ||
	    cursor_is_of_minio(&cursor))
		return false;
	req->entries = NULL;
	req->n_entries = req->skipped = 0;
	req->more = false;
	req->done = done;
	req->state = NULL;
	g = listing_find(k, req, cursor.ranges);
	listing_set_waiter(g ? g : listing_new(k, req), req);
	return true;
}

void key_ranges_init(struct key_ranges *k)
{
	list_init(&k->listings);
}

void key_ranges_close(struct key_ranges *k, void (*closed)(struct ufs *u))
{
	for (struct list *l = k->listings.next, *next; l != &k->listings;
	     l = next) {
		next = l->next;
		listing_end(list_entry(l, struct ranged_listing, link));
	}
	k->closed = closed;
	if (list_empty(&k->listings))
		closed(k->ufs);
}
