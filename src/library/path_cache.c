/*
 * Walks paths through the name cache, and fills it (path_cache.h).
 *
 * If a directory of the path is not cached, one *fill* looks it up for all
 * lookups that need it.  If only the last name is missing, the lookup waits for
 * a page of its directory, or asks for that name.  In every other case, and
 * after a short wait, the leader gets the whole path.
 *
 * Thousands of programs may each read a small share of a data set, and must not
 * all fetch all its names.  So fills and pages are paid from a credit.  A hit
 * earns the call that it has saved, and a miss a quarter of a call.
 *
 * Only the leader judges permissions.  A file's entry has a ticket if it may be
 * read.  A directory may be searched if the leader has answered about a name in
 * it since the directory's attributes were fetched.
 */
#include "library/path_cache.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "client/names/name_prefetch.h"
#include "client/operations.h"
#include "runtime/loop/timeout.h"
#include "runtime/secrets/secret.h"

enum {
	/* Each lookup pays for some time with a session, which costs the leader
	 * one call per second. */
	PAID_PER_LOOKUP_MS = 250,
	PAID_TO_BEGIN_MS = 32 * PAID_PER_LOOKUP_MS,
	PAID_MAX_MS = 30000,
	REFUSED_MS = 30000, /* until the next attempt */
	DIRS_MAX = 1 << 15, /* leases, after which the session starts anew */
	WAIT_MS = 500,

	/* The leader's work, in entries of a page. */
	COST_CALL = 32,
	COST_PAGE = 1000,
	CREDIT_FIRST = 8 * COST_PAGE,
	CREDIT_MAX = 64 * COST_PAGE,

	NESTED_MAX = 64, /* hits whose callback starts the next lookup */
	ROOT = 1,
};

/* The keys of events.  Those of fills are odd hashes. */
enum { ANY_EVENT = 0, ANY_PAGE = 2 };

/* No entry has this name.  Its stamp is that of the last lookup in the
 * directory. */
#define SEARCHED "."

struct path_cache {
	struct loop *loop;
	struct client *client;
	enum { CACHE_OFF, CACHE_BEGINNING, CACHE_ON, CACHE_ENDING } state;
	uint64_t paid_until_ms, refused_until_ms;
	uint64_t awaited_until_ms; /* lookups wait for the session to begin */
	uint64_t session;
	struct leases *leases;
	void (*released)(void *owner);
	void *owner;

	/* With CACHE_ON: */
	struct names names;
	struct name_prefetch *prefetch;
	int64_t credit;
	bool restricted;

	struct map fills;    /* struct fill, by key */
	struct list waiting; /* struct path_lookup */
	struct timer wait_timer;
	unsigned nested;
};

static void lookup_step(struct path_lookup *l);

static void cache_earn(struct path_cache *c, int64_t amount)
{
	if (c->credit < CREDIT_MAX)
		c->credit += amount;
}

/* ---- waiting ---- */

static void cache_wake(struct path_cache *c, uint64_t key)
{
	struct list all, *link;
	struct path_lookup *l;

	list_take(&all, &c->waiting);
	while ((link = list_pop_front(&all))) {
		l = list_entry(link, struct path_lookup, link);
		if (key == ANY_EVENT || key == l->awaited)
			lookup_step(l);
		else
			list_push_back(&c->waiting, link);
	}
	if (list_empty(&c->waiting))
		loop_timer_stop(&c->wait_timer);
}

static void on_waited(struct timer *t)
{
	cache_wake(container_of(t, struct path_cache, wait_timer), ANY_EVENT);
}

static void lookup_wait(struct path_lookup *l, uint64_t key)
{
	struct path_cache *c = l->cache;

	l->awaited = key;
	list_push_back(&c->waiting, &l->link);
	if (list_empty(&c->wait_timer.link))
		loop_timer_start(c->loop, &c->wait_timer,
				 timeout_scaled(WAIT_MS), on_waited);
}

/* ---- the cached names ---- */

/* How far the cache knows a path. */
struct cached_path {
	enum {
		PATH_FOUND,
		PATH_NOT_DIR,
		PATH_LACKS_DIR,    /* or the root, whose name is empty */
		PATH_LACKS_LAST,   /* only its last name */
		PATH_LACKS_SEARCH, /* `dir` may have new permissions */
	} result;
	uint64_t dir;
	schema_bytes name;
	struct known_name entry;
};

static bool cache_has(const struct path_cache *c, struct cached_path *p)
{
	return names_get(&c->names, p->dir, p->name.ptr, p->name.len,
			 &p->entry) &&
	       leases_is_valid(c->leases, p->entry.attr.id, p->entry.stamp);
}

/* `since` is the position of the directory's attributes. */
static bool cache_may_search(const struct path_cache *c,
			     const struct cached_path *p, uint64_t since)
{
	struct known_name k;

	return !c->restricted || p->entry.stamp.position >= since ||
	       (names_get(&c->names, p->dir, SEARCHED, 1, &k) &&
		k.stamp.position >= since);
}

static void cache_walk(const struct path_lookup *l, struct cached_path *p)
{
	const char *at = l->path, *end = at + l->len, *slash;
	uint64_t since;

	p->dir = ROOT;
	p->name = (schema_bytes){ at, 0 };
	p->result = cache_has(l->cache, p) ? PATH_FOUND : PATH_LACKS_DIR;
	for (; p->result == PATH_FOUND && ++at < end; at += p->name.len) {
		slash = memchr(at, '/', (size_t)(end - at));
		since = p->entry.stamp.position;
		p->dir = p->entry.attr.id;
		p->name = (schema_bytes){ at, (size_t)((slash ? slash : end) -
						       at) };
		if (!S_ISDIR(p->entry.attr.mode))
			p->result = PATH_NOT_DIR;
		else if (!cache_has(l->cache, p))
			p->result = slash ? PATH_LACKS_DIR : PATH_LACKS_LAST;
		else if (!cache_may_search(l->cache, p, since))
			p->result = PATH_LACKS_SEARCH;
	}
}

static bool cache_has_session(const struct path_cache *c, uint64_t session)
{
	return c->state == CACHE_ON && c->session == session;
}

/* Missing names are not cached, nor are those that expire: the storage can
 * change them without notice. */
static void cache_put(struct path_cache *c, uint64_t dir, schema_bytes name,
		      const struct lookup_reply *r)
{
	const struct lease_stamp stamp =
		leases_stamp_entry(c->leases, dir, &r->attr, r->leased, true);

	if (!r->attr.id || !r->change || !r->leased)
		return;
	names_put(&c->names, dir, name.ptr, name.len, &r->attr, stamp);
	if (c->restricted && name.len)
		names_put(&c->names, dir, SEARCHED, 1, &(struct attr){ 0 },
			  stamp);
}

/* ---- fills and pages ---- */

struct fill {
	struct cluster_call call;
	struct path_cache *cache;
	uint64_t session, key, dir;
	size_t len;
	char name[];
};

static void on_filled(struct cluster_call *call, int code, const void *reply)
{
	struct fill *f = container_of(call, struct fill, call);
	struct path_cache *c = f->cache;

	if (!code && cache_has_session(c, f->session))
		cache_put(c, f->dir, (schema_bytes){ f->name, f->len }, reply);
	map_remove(&c->fills, f->key);
	cache_wake(c, f->key);
	free(f);
}

static void on_root_filled(struct cluster_call *call, int code,
			   const void *reply)
{
	const struct getattr_reply *root = reply;
	struct lookup_reply r = { .change = 1 };

	if (!code) {
		r.attr = root->attr;
		r.leased = root->leased;
	}
	on_filled(call, code, &r);
}

static void fill_start(struct path_cache *c, const struct cached_path *p,
		       uint64_t key)
{
	struct fill *f = mem_alloc(sizeof(*f) + p->name.len);

	f->cache = c;
	f->session = c->session;
	f->key = key;
	f->dir = p->dir;
	f->len = p->name.len;
	memcpy(f->name, p->name.ptr, f->len);
	map_put(&c->fills, key, f);
	c->credit -= COST_CALL;
	if (f->len)
		client_run(
			c->client, &f->call,
			client_lookup(f->dir, f->name, f->len, 0, c->session),
			on_filled);
	else
		client_run(c->client, &f->call,
			   client_getattr(ROOT, c->session), on_root_filled);
}

/* Once for each name, because a fill may fail, or its reply be uncacheable. */
static bool lookup_awaits_fill(struct path_lookup *l,
			       const struct cached_path *p)
{
	const size_t at = (size_t)((const char *)p->name.ptr - l->path);
	/* Any name proves that a directory may be searched. */
	const size_t len = p->result == PATH_LACKS_SEARCH ? 0 : p->name.len;
	const uint64_t key = XXH3_64bits_withSeed(p->name.ptr, len, p->dir) | 1;
	struct path_cache *c = l->cache;

	if (at < l->filled)
		return false;
	if (!map_get(&c->fills, key)) {
		if (c->credit < COST_CALL)
			return false;
		fill_start(c, p, key);
	}
	l->filled = at + 1;
	lookup_wait(l, key);
	return true;
}

static bool lookup_awaits_page(struct path_lookup *l, uint64_t dir)
{
	struct path_cache *c = l->cache;

	if (!name_prefetch_is_fetching(c->prefetch, dir)) {
		if (c->credit < COST_CALL + COST_PAGE ||
		    !name_prefetch_note_miss(c->prefetch, dir))
			return false;
		c->credit -= COST_CALL + COST_PAGE;
	}
	lookup_wait(l, ANY_PAGE);
	return true;
}

static void on_paged(void *owner, size_t entries)
{
	cache_earn(owner, COST_PAGE - (int64_t)entries);
	cache_wake(owner, ANY_PAGE);
}

/* ---- one lookup ---- */

static void lookup_fail(struct path_lookup *l, int code)
{
	l->call.err = (struct err){ 0 };
	l->done(l, code, NULL);
}

static void on_stat(struct cluster_call *call, int code, const void *reply)
{
	struct path_lookup *l = container_of(call, struct path_lookup, call);
	const struct stat_reply *r = reply;

	l->done(l, code, code ? NULL : &r->attr);
}

static void lookup_ask_path(struct path_lookup *l)
{
	char *path = mem_strn(l->path, l->len);

	cache_earn(l->cache, COST_CALL / 4);
	client_run(l->cache->client, &l->call, client_stat(path, l->refresh),
		   on_stat);
	free(path);
}

/* Whether the path still leads through the directory that was asked. */
static bool lookup_dir_is_current(const struct path_lookup *l)
{
	struct cached_path p;

	if (!cache_has_session(l->cache, l->session))
		return false;
	cache_walk(l, &p);
	return p.result == PATH_LACKS_LAST && p.dir == l->dir;
}

static void on_name(struct cluster_call *call, int code, const void *reply)
{
	struct path_lookup *l = container_of(call, struct path_lookup, call);
	const struct lookup_reply *r = reply;
	const bool absent = code ? code == -ENOENT : !r->attr.id;

	if (!code && cache_has_session(l->cache, l->session))
		cache_put(l->cache, l->dir, l->name, r);
	if (l->cancelled)
		lookup_fail(l, -ECANCELED);
	else if (code == -ESTALE ||
		 ((absent || code == -EACCES) && !lookup_dir_is_current(l)))
		lookup_ask_path(l);
	else if (absent)
		lookup_fail(l, -ENOENT);
	else
		l->done(l, code, code ? NULL : &r->attr);
}

static void lookup_ask_name(struct path_lookup *l, const struct cached_path *p)
{
	struct path_cache *c = l->cache;

	cache_earn(c, COST_CALL / 4);
	l->session = c->session;
	l->dir = p->dir;
	l->name = p->name;
	client_run(
		c->client, &l->call,
		client_lookup(l->dir, l->name.ptr, l->name.len, 0, c->session),
		on_name);
}

static void lookup_hit(struct path_lookup *l, const struct cached_path *p)
{
	struct path_cache *c = l->cache;
	const struct attr *a = &p->entry.attr;

	cache_earn(c, COST_CALL);
	if (a->ticket)
		client_keep_ticket(c->client, a->id, a->ticket);
	c->nested++;
	if (p->result == PATH_FOUND)
		l->done(l, 0, a);
	else
		lookup_fail(l, -ENOTDIR);
	c->nested--;
}

static void lookup_step(struct path_lookup *l)
{
	struct path_cache *c = l->cache;
	const bool may_wait = loop_now_ms(c->loop) < l->deadline_ms;
	struct cached_path p;

	if (c->state == CACHE_BEGINNING &&
	    loop_now_ms(c->loop) < c->awaited_until_ms) {
		lookup_wait(l, ANY_EVENT);
		return;
	}
	if (c->state != CACHE_ON || l->refresh || c->nested == NESTED_MAX ||
	    client_is_revoked(c->client)) {
		lookup_ask_path(l);
		return;
	}
	cache_walk(l, &p);
	switch (p.result) {
	case PATH_FOUND:
	case PATH_NOT_DIR:
		lookup_hit(l, &p);
		break;
	case PATH_LACKS_LAST:
		if (!may_wait || !lookup_awaits_page(l, p.dir))
			lookup_ask_name(l, &p);
		break;
	case PATH_LACKS_DIR:
	case PATH_LACKS_SEARCH:
		if (!may_wait || !lookup_awaits_fill(l, &p))
			lookup_ask_path(l);
	}
}

void path_cache_lookup(struct path_cache *c, struct path_lookup *l)
{
	assert(l->len && l->path[0] == '/');
	l->cache = c;
	l->deadline_ms = loop_now_ms(c->loop) + timeout_scaled(WAIT_MS);
	l->filled = 0;
	l->cancelled = false;
	list_init(&l->link);
	lookup_step(l);
}

void path_cache_cancel(struct path_lookup *l)
{
	l->cancelled = true;
	if (list_empty(&l->link)) {
		client_cancel(&l->call);
		return;
	}
	list_remove(&l->link);
	lookup_fail(l, -ECANCELED);
}

/* ---- the session ---- */

static bool on_changed(void *, uint64_t)
{
	return true;
}

static void on_relisted(void *, uint64_t)
{
}

static void on_ended(void *owner)
{
	struct path_cache *c = owner;
	void (*released)(void *owner) = c->released;

	c->state = CACHE_OFF;
	c->released = NULL;
	if (released)
		released(c->owner);
}

static void session_end(struct path_cache *c)
{
	assert(c->state == CACHE_BEGINNING || c->state == CACHE_ON);
	if (c->state == CACHE_ON) {
		name_prefetch_free(c->prefetch);
		names_close(&c->names);
	}
	c->state = CACHE_ENDING;
	leases_close(c->leases, true, on_ended);
	cache_wake(c, ANY_EVENT);
}

/* Under a tight `ulimit -v`, names_init() would end the program. */
static bool address_space_is_ample(void)
{
	const size_t size = (size_t)8 * NAMES_MEMORY;
	void *p = mmap(NULL, size, PROT_READ | PROT_WRITE,
		       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	return p != MAP_FAILED && munmap(p, size) == 0;
}

static void session_begun(struct path_cache *c)
{
	names_init(&c->names,
		   &(struct region_options){ .memory = NAMES_MEMORY });
	c->names.with_bytes = true;
	c->prefetch = name_prefetch_new(&(struct name_prefetch_options){
		.client = c->client,
		.leases = c->leases,
		.session = c->session,
		.names = &c->names,
		.paged = on_paged,
		.owner = c,
	});
	c->credit = CREDIT_FIRST;
	c->restricted = client_is_restricted(c->client);
	c->state = CACHE_ON;
	cache_wake(c, ANY_EVENT);
}

static void on_renewed(void *owner, int code)
{
	struct path_cache *c = owner;
	const uint64_t now_ms = loop_now_ms(c->loop);

	if (code)
		c->refused_until_ms = now_ms + REFUSED_MS;
	if (code || now_ms > c->paid_until_ms ||
	    leases_count(c->leases) > DIRS_MAX)
		session_end(c);
	else if (c->state == CACHE_BEGINNING)
		session_begun(c);
}

static void session_begin(struct path_cache *c)
{
	secret_random(&c->session, sizeof(c->session));
	c->session |= 1; /* neither 0 nor a lock session */
	c->state = CACHE_BEGINNING;
	c->awaited_until_ms = loop_now_ms(c->loop) + timeout_scaled(WAIT_MS);
	c->leases = leases_new(c->loop, &(struct leases_options){
						.client = c->client,
						.session = c->session,
						.changed = on_changed,
						.relisted = on_relisted,
						.program_renewed = on_renewed,
						.owner = c,
					});
}

void path_cache_expect(struct path_cache *c, size_t n)
{
	const uint64_t now_ms = loop_now_ms(c->loop);
	uint64_t paid_ms = (uint64_t)n * PAID_PER_LOOKUP_MS;

	if (c->paid_until_ms > now_ms)
		paid_ms += c->paid_until_ms - now_ms;
	c->paid_until_ms =
		now_ms + (paid_ms < PAID_MAX_MS ? paid_ms : PAID_MAX_MS);
	if (c->state == CACHE_OFF && paid_ms >= PAID_TO_BEGIN_MS &&
	    now_ms >= c->refused_until_ms && address_space_is_ample())
		session_begin(c);
}

struct path_cache *path_cache_new(struct loop *loop, struct client *client)
{
	struct path_cache *c = mem_alloc(sizeof(*c));

	c->loop = loop;
	c->client = client;
	map_init(&c->fills);
	list_init(&c->waiting);
	list_init(&c->wait_timer.link);
	return c;
}

void path_cache_release(struct path_cache *c, void (*released)(void *owner),
			void *owner)
{
	c->paid_until_ms = 0;
	c->released = released;
	c->owner = owner;
	if (c->state == CACHE_OFF)
		on_ended(c);
	else if (c->state != CACHE_ENDING)
		session_end(c);
}

void path_cache_free(struct path_cache *c)
{
	assert(c->state == CACHE_OFF && list_empty(&c->waiting));
	map_close(&c->fills);
	free(c);
}
