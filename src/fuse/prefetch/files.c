/*
 * Prefetches the files of the lists.
 *
 * A file's path is resolved first.  Then its worker fetches it, and keeps it
 * until we cancel that call.  Independently of that call, files on other hosts
 * are pulled in the same order, as far as the memory allows.
 *
 * Failures are ignored: the program's own read reports them.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "fuse/prefetch/lists.h"
#include "fuse/prefetch/pull.h"
#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"

/* Only this much of each file is prefetched; read-ahead covers the rest. */
#define FILE_BYTES (UINT64_C(16) << 20)
/* In flight for all pulls.  Other reads from a worker queue behind them. */
#define PULLING_BYTES (UINT64_C(32) << 20)
#define PULL_ALIGN                                                 \
	(UINT64_C(1) << 20) /* of a pull that ends before its file \
			     */

enum {
	PULLS = 256,       /* in flight, for all lists */
	WORKERS_MS = 20,   /* between checks, until the workers are known */
	SKIPPED_MS = 5000, /* see drop_skipped_pulls() */
};

static void start_pulls_soon(struct prefetch *p);

/* ---- the files of a list ---- */

static size_t pull_len(const struct prefetch_file *a)
{
	const uint64_t max = a->p->max_pulled / 4 / PULL_ALIGN * PULL_ALIGN;

	return a->len < max ? a->len : max;
}

static uint64_t pull_cost(const struct prefetch_file *a)
{
	return buffer_cost(pull_len(a));
}

static void file_end_pulling(struct prefetch_file *a)
{
	if (!a->pulling)
		return;
	a->pulling = false;
	a->p->pulls--;
	a->p->pulling_bytes -= pull_cost(a);
	start_pulls_soon(a->p);
}

/* Frees the file's pull, or gives up a future one. */
static void file_drop_pull(struct prefetch_file *a)
{
	list_remove(&a->pull_link);
	if (!a->pull)
		return;
	file_end_pulling(a);
	a->p->pulled_bytes -= pull_cost(a);
	metric_set(METRIC_prefetch_bytes, a->p->pulled_bytes);
	if (a->list)
		a->list->pulled_bytes -= pull_cost(a);
	pull_free(a->pull);
	a->pull = NULL;
	start_pulls_soon(a->p);
}

static void file_leave_list(struct prefetch_file *a)
{
	struct prefetch_list *o = a->list;

	list_remove(&a->link);
	list_remove(&a->pull_link);
	if (!o)
		return;
	o->n--;
	o->bytes -= a->len;
	o->resolving -= a->state == FILE_RESOLVING;
	o->pulled_bytes -= a->pull ? pull_cost(a) : 0;
	a->list = NULL;
}

void prefetch_file_drop(struct prefetch_file *a)
{
	struct prefetch *p = a->p;

	file_drop_pull(a);
	file_leave_list(a);
	if (map_get(&p->by_id, a->fetch.id) == a)
		map_remove(&p->by_id, a->fetch.id);
	a->gone = true;
	if (a->state == FILE_RESOLVING)
		path_lookup_cancel(&a->name);
	else if (a->state == FILE_FETCHING)
		client_ahead_cancel(&a->fetch);
	else
		free(a);
}

/* With -o dataset the page cache may serve a cached file unseen, so the list
 * cannot wait for its reader. */
static void file_drop_if_unseen(struct prefetch_file *a)
{
	struct prefetch *p = a->p;

	if (!p->view->snapshot || !a->list || !a->warm || a->pull ||
	    !list_empty(&a->pull_link))
		return;
	prefetch_file_drop(a);
	start_pulls_soon(p); /* which also advances the list */
}

static void on_fetched(struct client_ahead *fetch)
{
	struct prefetch_file *a =
		container_of(fetch, struct prefetch_file, fetch);
	struct prefetch_list *o = a->list;

	a->p->calls--;
	a->state = FILE_DONE;
	if (a->gone) {
		free(a);
		return;
	}
	a->warm = fetch->was_cached || a->pull_hit;
	if (o)
		o->warm = a->warm ? o->warm + 1 : 0;
	file_drop_if_unseen(a);
}

struct opened *prefetch_opened_slot(const struct prefetch *p, uint64_t id)
{
	return &p->opened[(id * UINT64_C(0x9e3779b97f4a7c15)) >>
			  (64 - PREFETCH_OPENED_BITS)];
}

/* Whether it is a file that is still to be read, and not in a list already. */
static bool is_wanted(const struct prefetch_list *o, const struct attr *a)
{
	const struct opened *last = prefetch_opened_slot(o->p, a->id);

	return S_ISREG(a->mode) && a->length > 0 &&
	       (last->id != a->id || last->ms < o->begun_ms) &&
	       !map_get(&o->p->by_id, a->id);
}

/* Has the worker fetch a file whose name has been resolved. */
static void file_fetch(struct prefetch_file *a, int code)
{
	const struct attr *attr = &a->name.attr;
	struct prefetch_list *o = a->list;
	struct prefetch *p = a->p;

	o->resolving--;
	a->state = FILE_DONE;
	start_pulls_soon(p); /* Later files may have waited for this one. */
	if (code)
		prefetch_list_note_missing(o, a->line);
	if (code || !is_wanted(o, attr)) {
		prefetch_file_drop(a);
		return;
	}
	a->len = attr->length < FILE_BYTES ? attr->length : FILE_BYTES;
	o->bytes += a->len;
	a->fetch.id = attr->id;
	a->fetch.len = a->len;
	map_put(&p->by_id, attr->id, a);
	client_keep_ticket(p->env->client, attr->id, attr->ticket);
	if (a->warm)
		return;
	a->state = FILE_FETCHING;
	p->calls++;
	client_fetch_ahead(p->env->client, &a->fetch, on_fetched);
}

static void on_resolved(struct path_lookup *r, int code)
{
	struct prefetch_file *a = container_of(r, struct prefetch_file, name);
	struct prefetch_list *o = a->list;

	if (a->gone) {
		free(a);
		return;
	}
	file_fetch(a, code);
	prefetch_list_advance(o);
}

void prefetch_file_add(struct prefetch_list *o, const char *name, bool warm)
{
	struct prefetch_file *a = mem_alloc(sizeof(*a));
	int code;

	a->p = o->p;
	a->list = o;
	a->line = o->line;
	a->warm = warm;
	list_push_back(&o->unpulled, &a->pull_link);
	list_push_back(&o->files, &a->link);
	o->n++;
	o->resolving++;
	code = path_lookup_start(o->p->view, &a->name, o->dir, name,
				 on_resolved);
	if (code != -EINPROGRESS)
		file_fetch(a, code);
}

/* ---- pulls ---- */

/* A restricted client cannot tell (deferred_open.h).  With -o dataset that does
 * not matter, because the kernel reports no opens. */
static bool may_be_overwritten(const struct prefetch_file *a)
{
	const struct prefetch *p = a->p;

	return (a->name.attr.flags & ATTR_WRITABLE) ||
	       (!p->view->snapshot && client_is_restricted(p->env->client));
}

static void on_pulled(void *owner, enum pull_result result)
{
	struct prefetch_file *a = owner;
	struct prefetch_list *o = a->list;

	file_end_pulling(a);
	a->pull_hit = result == PULL_HIT;
	a->is_unchecked = a->pull && pull_is_unchecked(a->pull);
	if (o) {
		o->near = result == PULL_UNNEEDED ? o->near + 1 : 0;
		o->warm = result == PULL_MISS ? 0 : o->warm;
	}
	if (result == PULL_UNNEEDED || result == PULL_FAILED) {
		file_drop_pull(a);
		if (o && result == PULL_UNNEEDED && a->p->view->snapshot)
			prefetch_file_drop(a); /* No READ may ever come. */
		else
			file_drop_if_unseen(a);
	} else if (a->state == FILE_FETCHING && pull_len(a) == a->len &&
		   !may_be_overwritten(a)) { /* see prefetch_has() */
		client_ahead_cancel(&a->fetch);
	}
}

/* The lists share the memory equally. */
static bool can_pull(const struct prefetch_list *o, uint64_t cost)
{
	const struct prefetch *p = o->p;

	return p->pulls < PULLS && p->pulling_bytes < PULLING_BYTES &&
	       p->pulled_bytes + cost <= p->max_pulled &&
	       o->pulled_bytes < p->max_pulled / p->n_lists;
}

static void file_pull(struct prefetch_file *a)
{
	struct prefetch *p = a->p;
	const struct pull_options o = {
		.id = a->fetch.id,
		.length = a->name.attr.length,
		.len = pull_len(a),
		.done = on_pulled,
		.owner = a,
	};

	list_push_back(&p->pulled, &a->pull_link);
	a->pulled_ms = loop_now_ms(p->loop);
	a->pulling = true;
	p->pulls++;
	p->pulling_bytes += pull_cost(a);
	p->pulled_bytes += pull_cost(a);
	a->list->pulled_bytes += pull_cost(a);
	metric_set(METRIC_prefetch_bytes, p->pulled_bytes);
	a->pull = pull_start(p, &o);
}

/* Decides on the list's next file.  Returns false if that has to wait. */
static bool pull_next(struct prefetch_list *o)
{
	struct client *client = o->p->env->client;
	struct prefetch_file *a;
	bool far;

	if (list_empty(&o->unpulled))
		return false;
	a = list_entry(o->unpulled.next, struct prefetch_file, pull_link);
	/* Later files must not take the memory that this one needs. */
	if (a->state == FILE_RESOLVING)
		return false;
	far = client_is_far(client, a->fetch.id);
	if (far && !can_pull(o, pull_cost(a)))
		return false;
	list_remove(&a->pull_link);
	if (far) {
		file_pull(a);
	} else {
		o->near++;
		file_drop_if_unseen(a);
	}
	return true;
}

/* The lists take turns, also from one run to the next. */
static void start_pulls(struct timer *t)
{
	struct prefetch *p = container_of(t, struct prefetch, pull_timer);
	struct list *l;

	if (p->n_lists && !client_knows_workers(p->env->client)) {
		loop_timer_start(p->loop, t, WORKERS_MS, start_pulls);
		return;
	}
	for (unsigned idle = 0; idle < p->n_lists;) {
		l = list_pop_front(&p->lists);
		list_push_back(&p->lists, l);
		if (pull_next(list_entry(l, struct prefetch_list, link)))
			idle = 0;
		else
			idle++;
	}
	for (l = p->lists.next; l != &p->lists; l = l->next)
		prefetch_list_advance(
			list_entry(l, struct prefetch_list, link));
}

/* The calls of one loop iteration then share frames. */
static void start_pulls_soon(struct prefetch *p)
{
	if (list_empty(&p->pull_timer.link))
		loop_timer_start(p->loop, &p->pull_timer, 0, start_pulls);
}

/* A reader has reached a file before its pull could start.  Files that hold the
 * memory for long have probably been skipped. */
static void drop_skipped_pulls(struct prefetch *p)
{
	struct prefetch_file *a;

	while (!list_empty(&p->pulled)) {
		a = list_entry(p->pulled.next, struct prefetch_file, pull_link);
		if (loop_now_ms(p->loop) - a->pulled_ms < SKIPPED_MS)
			break;
		file_drop_pull(a);
	}
}

void prefetch_file_opened(struct prefetch_file *a)
{
	const bool overtaken = !a->pull && !list_empty(&a->pull_link);

	file_leave_list(a);
	list_push_back(&a->p->reading, &a->link);
	if (overtaken)
		drop_skipped_pulls(a->p);
	start_pulls_soon(a->p);
}

/* ---- opens and READs ---- */

/* A version that can be overwritten must be known to be cached, all of it
 * (deferred_open.h).  The reply to its `fetch_ahead` call can say so too. */
bool prefetch_has(const struct prefetch *p, uint64_t id)
{
	const struct prefetch_file *a = map_get(&p->by_id, id);

	if (!a || !a->pull || !pull_has_begun(a->pull))
		return false;
	return !may_be_overwritten(a) ||
	       (!a->pulling && pull_len(a) == a->name.attr.length &&
		(a->pull_hit || a->fetch.is_cached));
}

bool prefetch_take_unchecked(struct prefetch *p, uint64_t id)
{
	struct prefetch_file *a = map_get(&p->by_id, id);

	if (!a || !a->is_unchecked)
		return false;
	a->is_unchecked = false;
	return true;
}

bool prefetch_serve(struct prefetch *p, fuse_req_t req, fuse_ino_t node,
		    size_t size, uint64_t offset,
		    const struct fuse_file_info *fi)
{
	const struct prefetch_file *a;

	if (!p->pulled_bytes || client_is_revoked(p->env->client))
		return false;
	a = map_get(&p->by_id, view_id(p->view, node));
	return a && a->pull && pull_serve(a->pull, req, node, size, offset, fi);
}

void prefetch_note_probe(const struct prefetch *p, fuse_ino_t node, bool cached)
{
	const struct prefetch_file *a =
		map_get(&p->by_id, view_id(p->view, node));

	if (a && a->pull)
		pull_note_probe(a->pull, cached);
}
