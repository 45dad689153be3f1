/*
 * Sends the call `list_storage` to workers, and checks their view of each
 * storage (listers.h).
 *
 * The listers of a storage take turns.  All pages of one directory go to the
 * same process, because a token may be valid only there.  While some worker is
 * due for a check, an occasional directory is left to the leader, whose first
 * page is the reference.
 */
#include "master/workers/listers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "runtime/timeout.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

enum {
	/* Checks cost requests, which pay off only after this many pages, and
	 * with this many workers. */
	PAGES_BEFORE_SHARING = 64,
	WORKERS_MIN = 2,

	PAGE_TIMEOUT_MS = 5000,
	/* The same while a client waits.  After 2 s the storage would count as
	 * unreachable (metadata/freshness.c). */
	HURRIED_TIMEOUT_MS = 500,
	/* Pages shrink when many are in flight, so that a run of unexpectedly
	 * large directories cannot swamp the leader. */
	NAMES_REQUESTED_MAX = 1 << 19,
	PAGE_MIN = 32,
	ERRORS_MAX = 3, /* in a row, before a lister is dismissed */

	CHECKS_MAX = 32, /* in flight for one storage */
	REFERENCE_MS =
		100,       /* between directories that are left to the leader */
	RECHECK_MS = 2000, /* first backoff after a failure */
	RECHECK_MAX_MS = 600000,
};

/* A worker's standing with one storage. */
struct lister {
	struct known_worker *worker;
	enum { LISTER_UNCHECKED, LISTER_CHECKING, LISTER_ACTIVE } state;
	struct list link; /* in `active` */
	/* The process, and its digest of the mount, in the last check. */
	uint64_t life, options;
	unsigned errors;   /* replies in a row */
	unsigned failures; /* checks and dismissals since its last good page */
	uint64_t recheck_ms;
};

struct shared_storage {
	struct storage_attachment attachment;
	struct storage_bulk *bulk;
	struct map by_worker; /* struct lister */
	struct list active;   /* in the order of their turns */
	uint64_t own_pages;   /* that the leader has listed */
	unsigned checks;
	uint64_t reference_ms;
};

/* A call for a page of `req`, or a check if that is NULL. */
struct lister_call {
	struct rpc_pending pending;
	struct listers *l;
	struct storage *storage;
	struct lister *lister;
	struct storage_req *req;
	struct timer hurried;
	uint32_t mount;
	uint64_t reference; /* the digest that a check expects */
};

static uint64_t now_ms(const struct listers *l)
{
	return loop_now_ms(l->workers->o.loop);
}

/* ---- the listers of a storage ---- */

static void shared_storage_free(struct storage_attachment *a)
{
	struct shared_storage *s =
		container_of(a, struct shared_storage, attachment);
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->by_worker, &at)))
		free(slot->value);
	map_close(&s->by_worker);
	free(s);
}

static struct shared_storage *shared_storage_of(struct storage *storage)
{
	struct storage_bulk *bulk = storage_bulk(storage);
	struct shared_storage *s;

	if (bulk->attachment)
		return container_of(bulk->attachment, struct shared_storage,
				    attachment);
	s = mem_alloc(sizeof(*s));
	s->attachment.release = shared_storage_free;
	s->bulk = bulk;
	list_init(&s->active);
	bulk->attachment = &s->attachment;
	return s;
}

static struct lister *lister_get(struct shared_storage *s,
				 struct known_worker *k)
{
	struct lister *w = map_get(&s->by_worker, k->id);

	if (w)
		return w;
	w = mem_alloc(sizeof(*w));
	w->worker = k;
	list_init(&w->link);
	map_put(&s->by_worker, k->id, w);
	return w;
}

static bool is_usable(const struct lister *w)
{
	return w->state == LISTER_ACTIVE && w->worker->live &&
	       w->worker->life == w->life;
}

static bool is_due_for_check(const struct listers *l, const struct lister *w)
{
	return w->state == LISTER_UNCHECKED && w->worker->live &&
	       (now_ms(l) >= w->recheck_ms || w->worker->life != w->life);
}

static void lister_dismiss(const struct listers *l, struct shared_storage *s,
			   struct lister *w)
{
	s->bulk->workers -= w->state == LISTER_ACTIVE;
	list_remove(&w->link);
	w->state = LISTER_UNCHECKED;
	w->recheck_ms = now_ms(l) +
			backoff_ms(w->failures++, RECHECK_MS, RECHECK_MAX_MS);
}

/* Returns the lister whose turn it is, or NULL. */
static struct lister *next_lister(const struct listers *l,
				  struct shared_storage *s)
{
	struct lister *w;
	struct list *link;

	while ((link = list_pop_front(&s->active))) {
		w = list_entry(link, struct lister, link);
		if (is_usable(w)) {
			list_push_back(&s->active, link);
			return w;
		}
		lister_dismiss(l, s, w);
	}
	return NULL;
}

/* ---- calls ---- */

static void on_hurried_timeout(struct timer *t)
{
	rpc_cancel(&container_of(t, struct lister_call, hurried)->pending);
}

static void hurry_call(struct storage_req *r)
{
	struct lister_call *c = r->call;

	loop_timer_start(c->l->workers->o.loop, &c->hurried, HURRIED_TIMEOUT_MS,
			 on_hurried_timeout);
}

static void lister_call_send(const struct lister_call *what,
			     const struct list_storage_request *req,
			     rpc_done_fn done)
{
	struct lister_call *c = mem_copy(what, sizeof(*what));

	c->pending.fd = -1;
	c->pending.deadline_ms = now_ms(c->l) + timeout_scaled(PAGE_TIMEOUT_MS);
	list_init(&c->hurried.link);
	if (c->req)
		c->req->call = c;
	c->l->calls++;
	storage_get(c->storage);
	rpc_call(peer_rpc(&c->lister->worker->peer),
		 RPC_WORKER_METHOD(list_storage), &c->pending, req, done);
}

static void lister_call_end(struct lister_call *c, int code)
{
	if (!c->pending.answered && code != -ECANCELED && code != -ETIMEDOUT &&
	    !c->l->stopped)
		peer_unreached(&c->lister->worker->peer, &c->pending, code);
	loop_timer_stop(&c->hurried);
	c->l->calls--;
	storage_put(c->storage);
	free(c);
}

static schema_bytes bytes_of(const char *s)
{
	return (schema_bytes){ s, s ? strlen(s) : 0 };
}

/* ---- checks ---- */

static uint64_t page_digest(const struct storage_page *page, bool more)
{
	const struct found *f;
	uint64_t d = more;

	for (size_t i = 0; i < page->n; i++) {
		f = &page->at[i];
		const uint64_t numbers[] = { f->mode, f->uid, f->gid, f->length,
					     f->mtime_ns };

		d = XXH3_64bits_withSeed(numbers, sizeof(numbers), d);
		d = XXH3_64bits_withSeed(f->name.ptr, f->name.len, d);
		d = XXH3_64bits_withSeed(f->version.ptr, f->version.len, d);
	}
	return d;
}

/* Names of directories alone may well be the same in another storage. */
static bool identifies_storage(const struct storage_page *page)
{
	for (size_t i = 0; i < page->n; i++)
		if (S_ISREG(page->at[i].mode) && page->at[i].version.len)
			return true;
	return false;
}

static bool matches_reference(const struct lister_call *c,
			      const struct list_storage_reply *reply)
{
	struct storage_page page;
	bool same;

	if (!storage_page_of(c->storage, &reply->entries, &page))
		return false;
	same = page_digest(&page, reply->more) == c->reference;
	storage_page_free(&page);
	return same;
}

static void on_checked(struct rpc_pending *p, int code, const void *reply)
{
	struct lister_call *c = container_of(p, struct lister_call, pending);
	struct shared_storage *s = shared_storage_of(c->storage);
	const struct list_storage_reply *r = reply;
	struct lister *w = c->lister;

	s->checks--;
	s->bulk->running--;
	if (!code && matches_reference(c, r)) {
		w->state = LISTER_ACTIVE;
		w->options = r->options;
		w->errors = 0;
		list_push_back(&s->active, &w->link);
		s->bulk->workers++;
	} else {
		/* The first failure may be due to a change in the storage. */
		if (w->failures == 2 && p->answered && code != -EOPNOTSUPP)
			log_warn("worker does not share the listing of a mount",
				 "worker=%" PRIu32 " mount=%" PRIu32
				 " error=\"%s\" effect=\"others list instead\"",
				 w->worker->id, c->mount,
				 code ? p->err.msg
				      : "it lists other files than the leader; "
					"check its endpoint and credentials");
		lister_dismiss(c->l, s, w);
	}
	lister_call_end(c, code);
}

static bool may_check(const struct listers *l, const struct shared_storage *s)
{
	const struct storage_bulk *b = s->bulk;

	return !l->stopped && s->own_pages >= PAGES_BEFORE_SHARING &&
	       l->workers->n_live >= WORKERS_MIN &&
	       b->workers < l->workers->n_live && s->checks < CHECKS_MAX;
}

/* Returns the next worker from *at on that is due for a check, or NULL. */
static struct lister *next_to_check(const struct listers *l,
				    struct shared_storage *s, size_t *at)
{
	struct lister *w;

	while (*at < l->workers->n && may_check(l, s)) {
		w = lister_get(s, l->workers->at[(*at)++]);
		if (is_due_for_check(l, w))
			return w;
	}
	return NULL;
}

static void on_leader_listed(struct storage_sharer *sharer,
			     const struct storage_req *r)
{
	struct listers *l = container_of(sharer, struct listers, sharer);
	struct shared_storage *s = shared_storage_of(r->storage);
	const struct list_storage_request req = {
		.mount = r->mount,
		.path = bytes_of(r->path),
		.limit = r->ufs.limit,
		.current = true,
	};
	struct lister_call check = { .l = l,
				     .storage = r->storage,
				     .mount = r->mount };
	size_t at = 0;

	s->own_pages++;
	if (!r->first || !may_check(l, s) || !identifies_storage(&r->page))
		return;
	/* The request that has just ended leaves a slot for one check. */
	while ((!s->bulk->limit || s->bulk->running <= s->bulk->limit) &&
	       (check.lister = next_to_check(l, s, &at))) {
		if (!check.reference)
			check.reference = page_digest(&r->page, r->more);
		check.lister->state = LISTER_CHECKING;
		check.lister->life = check.lister->worker->life;
		s->checks++;
		s->bulk->running++;
		lister_call_send(&check, &req, on_checked);
	}
}

static bool wants_reference(const struct listers *l, struct shared_storage *s)
{
	size_t at = 0;

	if (now_ms(l) < s->reference_ms)
		return false;
	s->reference_ms = now_ms(l) + REFERENCE_MS;
	return next_to_check(l, s, &at) != NULL;
}

/* ---- pages ---- */

/* The leader repeats the request in any case.  A directory may be gone or
 * forbidden, so single errors do not count against the worker. */
static void note_failure(struct lister_call *c, int code)
{
	struct lister *w = c->lister;

	if (w->state != LISTER_ACTIVE || code == -ENOENT || code == -ECANCELED)
		return;
	if (!code || !c->pending.answered || ++w->errors == ERRORS_MAX)
		lister_dismiss(c->l, shared_storage_of(c->storage), w);
}

static void on_page(struct rpc_pending *p, int code, const void *reply)
{
	struct lister_call *c = container_of(p, struct lister_call, pending);
	const struct list_storage_reply *r = reply;
	struct lister *w = c->lister;
	struct storage_page page;

	c->req->call = NULL;
	if (c->l->stopped) {
		storage_shared_abort(c->req, -ESHUTDOWN);
	} else if (!code && is_usable(w) && r->options == w->options &&
		   storage_page_of(c->storage, &r->entries, &page)) {
		w->errors = w->failures = 0;
		storage_shared_page(c->req, &page, r);
	} else {
		note_failure(c, code);
		storage_shared_failed(c->req);
	}
	lister_call_end(c, code);
}

/* Returns NULL if the leader has to list the directory. */
static struct lister *choose_lister(const struct listers *l,
				    const struct storage_req *r)
{
	struct shared_storage *s = shared_storage_of(r->storage);
	struct lister *w;

	if (r->first)
		return wants_reference(l, s) ? NULL : next_lister(l, s);
	w = map_get(&s->by_worker, r->worker);
	return is_usable(w) && w->life == r->worker_life ? w : NULL;
}

static unsigned page_limit(const struct storage_req *r)
{
	const unsigned share =
		NAMES_REQUESTED_MAX / storage_bulk(r->storage)->running;

	if (share >= r->ufs.limit)
		return r->ufs.limit;
	return share > PAGE_MIN ? share : PAGE_MIN;
}

static bool list_on_worker(struct storage_sharer *sharer, struct storage_req *r)
{
	struct listers *l = container_of(sharer, struct listers, sharer);
	const struct list_storage_request req = {
		.mount = r->mount,
		.path = bytes_of(r->path),
		.token = bytes_of(r->ufs.token),
		.limit = page_limit(r),
	};
	const struct lister_call call = {
		.l = l,
		.storage = r->storage,
		.lister = l->stopped ? NULL : choose_lister(l, r),
		.req = r,
	};

	if (!call.lister)
		return false;
	r->worker = call.lister->worker->id;
	r->worker_life = call.lister->life;
	lister_call_send(&call, &req, on_page);
	if (r->hurried)
		hurry_call(r);
	return true;
}

void listers_init(struct listers *l, struct workers *workers)
{
	*l = (struct listers){
		.sharer = { list_on_worker, on_leader_listed, hurry_call },
		.workers = workers,
	};
}

void listers_stop(struct listers *l)
{
	l->stopped = true;
}

bool listers_idle(const struct listers *l)
{
	return !l->calls;
}
