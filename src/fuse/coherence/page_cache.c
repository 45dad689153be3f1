/*
 * Invalidates stale ranges of the kernel's page cache, and delays replies until
 * that is done.  page_cache.h explains the rule.
 *
 * Each node that is written or has changed version gets a record of the range
 * that the kernel may have cached, so most direct writes need no invalidation.
 * Stale ranges are merged while an invalidation runs.  The record is freed with
 * the node's last descriptor.
 */
#include "fuse/coherence/page_cache.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuse/coherence/node_cache.h"
#include "fuse/session/receivers.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

enum { THREADS = 8 };

struct pages {
	struct map caches;     /* struct node_cache, by node */
	struct workpool *pool; /* NULL until the first invalidation */
	struct oversize_queue queue;
};

static void cache_advance(struct node_cache *c);
static void cache_on_erased(struct erased_writes *e, uint64_t offset);

/* ---- the record of a node ---- */

void pages_init(struct coherence *coherence)
{
	coherence->pages = mem_alloc(sizeof(*coherence->pages));
	map_init(&coherence->pages->caches);
	coherence->pages->queue.loop = coherence->env->loop;
	coherence->pages->queue.device = coherence->env->device;
	coherence->pages->queue.receivers = coherence->env->receivers;
}

void pages_note_drained(struct coherence *coherence)
{
	coherence->pages->queue.drains++;
}

void pages_take_over(struct coherence *coherence)
{
	struct node **old =
		mem_array(coherence->view->nodes.by_id.used + 1, sizeof(*old));
	const struct map_slot *slot;
	size_t at = 0, count = 0;
	struct node *n;

	while ((slot = map_next(&coherence->view->nodes.by_id, &at))) {
		n = slot->value;
		if (node_has_outdated_pages(n) &&
		    open_files_count(&coherence->view->open, n->s.id).all)
			old[count++] = n;
	}
	while (count)
		pages_drop(coherence, old[--count], NULL, NULL);
	free(old);
}

struct node_cache *node_cache_find(const struct coherence *coherence,
				   fuse_ino_t node)
{
	return map_get(&coherence->pages->caches, node);
}

static void cache_on_resumed(struct oversize *o)
{
	cache_advance(container_of(o, struct node_cache, oversize));
}

/* A stalled receiver may be holding up a WRITE that we have not seen. */
static bool cache_is_busy(struct erased_writes *e)
{
	struct node_cache *c = container_of(e, struct node_cache, erased);
	const struct receivers *receivers = c->coherence->env->receivers;
	const uint64_t since = c->erased_position;

	c->erased_position = receivers_position(receivers);
	return c->refs || !receivers_keep_up(receivers, since);
}

struct node_cache *node_cache_get(struct coherence *coherence, fuse_ino_t node)
{
	static const struct erased_writes_ops ops = { cache_is_busy,
						      cache_on_erased };
	struct node_cache *c = node_cache_find(coherence, node);

	if (c)
		return c;
	c = mem_alloc(sizeof(*c));
	c->coherence = coherence;
	c->node = node;
	c->cached_end = c->safe_size = c->size_floor = NO_LIMIT;
	list_init(&c->next_waiters);
	list_init(&c->waiters);
	list_init(&c->paused);
	oversize_init(&c->oversize, &coherence->pages->queue, cache_on_resumed);
	erased_writes_init(&c->erased, coherence->env->loop, &ops);
	map_put(&coherence->pages->caches, node, c);
	return c;
}

static bool cache_is_stale(const struct node_cache *c)
{
	return c->running || c->stale_from < c->stale_to;
}

uint64_t node_cache_size(const struct node_cache *c)
{
	const struct node *n = nodes_get(&c->coherence->view->nodes, c->node);

	return n ? n->s.size : 0;
}

static void cache_collect(struct node_cache *c)
{
	struct coherence *coherence = c->coherence;
	const struct node *n = nodes_get(&coherence->view->nodes, c->node);

	if (c->refs || cache_is_stale(c) || (n && n->write_handle) ||
	    open_files_count(&coherence->view->open, c->node).all ||
	    !oversize_is_idle(&c->oversize))
		return;
	if (c->oversize.suspected) /* The next open makes the kernel request the
				      size. */
		session_expire_attrs(coherence->env->device, c->node);
	oversize_close(&c->oversize);
	erased_writes_close(&c->erased);
	map_remove(&coherence->pages->caches, c->node);
	free(c);
}

void node_cache_note_filled(struct node_cache *c, uint64_t end)
{
	if (end > c->cached_end)
		c->cached_end = end;
}

/* Adds a range to the next invalidation.  With `whole` that includes pages that
 * are not known to be valid, so it waits for every READ in flight. */
void node_cache_mark_stale(struct node_cache *c, uint64_t from, uint64_t to,
			   bool whole)
{
	struct node *n = nodes_get(&c->coherence->view->nodes, c->node);
	const uint64_t cached_end = c->cached_end;

	from = page_floor(from);
	/* Only a writable mountpoint notes the READs that follow. */
	if (to >= cached_end && from < cached_end &&
	    c->coherence->env->o.writable)
		c->cached_end = from;
	if (to > cached_end && !whole)
		to = cached_end;
	if (from >= to || !n)
		return;
	if (c->stale_from >= c->stale_to || from < c->stale_from)
		c->stale_from = from;
	if (to > c->stale_to)
		c->stale_to = to;
	node_pages_event(n, PAGES_INVALIDATION_QUEUED);
}

/* The kernel is about to extend the file to `offset` or beyond.  It reads no
 * page behind its end, so the page that it may clear is the last cached one. */
bool node_cache_mark_gap(struct node_cache *c, uint64_t offset)
{
	if (offset <= c->size_floor || c->cached_end <= c->size_floor ||
	    c->cached_end == NO_LIMIT ||
	    page_floor(c->cached_end - 1) >= offset)
		return false;
	node_cache_mark_stale(c, c->cached_end - 1, NO_LIMIT, false);
	return true;
}

/* The kernel's size will be `size` at least. */
void node_cache_raise_floor(struct node_cache *c, uint64_t size)
{
	if (size >= node_cache_size(c))
		c->size_floor = NO_LIMIT;
	else if (size > c->size_floor)
		c->size_floor = size;
}

void node_cache_limit_size(struct node_cache *c, uint64_t size)
{
	if (size < c->safe_size)
		c->safe_size = size;
}

/* The file has shrunk. */
static void cache_cancel_raise(struct node_cache *c)
{
	c->size_lags = false;
	c->next_size = 0;
	c->invalidation.size = 0;
}

/* ---- invalidations ---- */

static void cache_resume_all(struct list *waiters)
{
	struct list taken, *l;
	struct page_waiter *w;

	list_take(&taken, waiters);
	while ((l = list_pop_front(&taken))) {
		w = list_entry(l, struct page_waiter, link);
		w->resume(w);
	}
}

/* Lifts the limit on the size if nothing is stale. */
static void cache_note_clean(struct node_cache *c)
{
	struct node *n = nodes_get(&c->coherence->view->nodes, c->node);

	if (cache_is_stale(c))
		return;
	if (!c->unmarked)
		c->safe_size = NO_LIMIT;
	if (n)
		node_pages_event(n, PAGES_INVALIDATIONS_DONE);
	/* A node that is not open may have adopted a later
	 * version meanwhile. */
	if (n && c->old_version == n->s.version) {
		node_pages_event(n, PAGES_DROPPED);
		nodes_save(&c->coherence->view->nodes, n);
	}
	c->old_version = 0;
}

static void cache_on_invalidated(struct task *t)
{
	struct node_cache *c =
		container_of(t, struct node_cache, invalidation.task);

	if (c->raising && c->invalidation.size == node_cache_size(c)) {
		c->size_lags = false;
		c->size_unreported &= c->oversize.suspected;
	}
	c->running = c->raising = false;
	oversize_invalidation_ends(&c->oversize,
				   c->invalidation.to == NO_LIMIT);
	cache_note_clean(c);
	c->refs++;
	cache_resume_all(&c->waiters);
	c->refs--;
	cache_advance(c);
}

static struct workpool *pages_pool(struct pages *pages)
{
	if (!pages->pool && workpool_new(&pages->pool, "pages", THREADS)) {
		log_error("cannot start threads", "pool=%s", "pages");
		_exit(EXIT_FAILURE); /* The next fuse process invalidates all
					pages. */
	}
	return pages->pool;
}

static void cache_invalidate(struct node_cache *c)
{
	c->invalidation =
		(struct invalidation){ .device = c->coherence->env->device,
				       .node = c->node,
				       .from = c->stale_from,
				       .to = c->stale_to,
				       .size = c->next_size };
	c->raising = c->next_size != 0;
	c->stale_from = c->stale_to = c->next_size = 0;
	c->running = true;
	list_take(&c->waiters, &c->next_waiters);
	oversize_invalidation_begins(&c->oversize);
	invalidate_start(&c->invalidation, pages_pool(c->coherence->pages),
			 c->coherence->env->loop, cache_on_invalidated);
}

/* Resumes paused writes and starts the next invalidation.  May free `c`. */
static void cache_advance(struct node_cache *c)
{
	c->refs++;
	if (!oversize_is_paused(&c->oversize))
		cache_resume_all(&c->paused);
	if (!c->running && cache_is_stale(c) &&
	    !oversize_is_paused(&c->oversize))
		cache_invalidate(c);
	cache_note_clean(c);
	c->refs--;
	cache_collect(c);
}

static void cache_on_erased(struct erased_writes *e, uint64_t offset)
{
	struct node_cache *c = container_of(e, struct node_cache, erased);

	node_cache_mark_stale(c, offset, NO_LIMIT, false);
	cache_advance(c);
}

struct page_waiter *page_waiter_new(struct node_cache *c,
				    const struct pages_io *io, fs_done_fn done,
				    void *arg)
{
	struct page_waiter *w = mem_alloc(sizeof(*w));

	w->cache = c;
	if (io)
		w->io = *io;
	w->done = done;
	w->arg = arg;
	list_init(&w->link);
	list_init(&w->deadline.link);
	c->refs++;
	return w;
}

void page_waiter_end(struct page_waiter *w, int result)
{
	struct node_cache *c = w->cache;

	list_remove(&w->link);
	loop_timer_stop(&w->deadline);
	w->done(w->arg, result);
	free(w);
	c->refs--;
	cache_advance(c);
}

static void waiter_succeed(struct page_waiter *w)
{
	page_waiter_end(w, 0);
}

/* Calls `resume` when all ranges that are stale now have been invalidated. */
void page_waiter_await(struct page_waiter *w,
		       void (*resume)(struct page_waiter *w))
{
	struct node_cache *c = w->cache;

	w->resume = resume;
	if (!cache_is_stale(c)) {
		resume(w);
		return;
	}
	list_push_back(c->stale_from < c->stale_to ? &c->next_waiters
						   : &c->waiters,
		       &w->link);
	cache_advance(c);
}

/* ---- moves ---- */

void pages_moved(struct coherence *coherence, struct node *n, uint64_t old_size,
		 uint64_t kept)
{
	struct node_cache *c = node_cache_get(coherence, n->s.id);

	session_expire_attrs(coherence->env->device, n->s.id);
	c->oversize.suspected |= n->s.size < old_size;
	c->size_unreported = true;
	c->size_lags |= n->s.size > old_size;
	if (n->s.size < old_size)
		cache_cancel_raise(c);
	c->size_differs |= n->s.size != old_size;
	if (old_size == UINT64_MAX)
		c->size_floor = 0;
	else if (old_size < c->size_floor)
		c->size_floor = old_size;
	if (n->s.size < c->size_floor)
		c->size_floor = n->s.size;
	if (open_files_count(&coherence->view->open, n->s.id).all) {
		oversize_notified(&c->oversize);
		node_cache_limit_size(c, kept);
		node_cache_mark_stale(c, kept, NO_LIMIT, c->oversize.suspected);
		c->old_version = n->s.version;
	}
	cache_advance(c);
}

void pages_adopt(struct coherence *coherence, struct node *n,
		 const struct attr *a)
{
	const uint64_t old_size = n->s.size;
	const bool extends = !node_is_dirty(n) && attr_extends(a, n->s.version);

	nodes_adopt(&coherence->view->nodes, n, a);
	nodes_save(&coherence->view->nodes, n);
	if (a->length && open_files_count(&coherence->view->open, n->s.id).all)
		client_opened(coherence->env->client,
			      &(struct client_file){ a->id, a->length }, 1);
	pages_moved(coherence, n, old_size, extends ? old_size : 0);
}

void pages_wait(struct coherence *coherence, struct node *n, fs_done_fn done,
		void *arg)
{
	if (node_is_invalidating(n))
		page_waiter_await(
			page_waiter_new(node_cache_get(coherence, n->s.id),
					NULL, done, arg),
			waiter_succeed);
	else
		done(arg, 0);
}

void pages_drop(struct coherence *coherence, struct node *n, fs_done_fn done,
		void *arg)
{
	pages_moved(coherence, n, UINT64_MAX, 0);
	if (done)
		pages_wait(coherence, n, done, arg);
}

/* The reply to a write sets the size without zeroing anything.  So no other
 * thread should apply it first, as it could during a synchronous commit. */
static bool cache_awaits_size(const struct node_cache *c, const struct node *n)
{
	const struct open_counts opens =
		open_files_count(&c->coherence->view->open, c->node);

	return c->pending_size && c->pending_size == n->s.size &&
	       !c->size_differs && opens.page_writers;
}

void pages_before_attrs(struct coherence *coherence, const struct node *n,
			pid_t thread)
{
	struct node_cache *c = node_cache_find(coherence, n->s.id);

	if (!c)
		return;
	if (n->s.size > c->safe_size || cache_awaits_size(c, n)) {
		session_expire_attrs(coherence->env->device, n->s.id);
		oversize_notified(&c->oversize);
	} else if (c->size_differs && coherence->env->o.writable) {
		c->raced |= n->write_handle != NULL;
		erased_writes_note_size(
			&c->erased, n->s.version, n->s.size, thread,
			cache_is_stale(c) ? NO_LIMIT : c->cached_end);
	}
}

/* Another thread's cached append may be on its way to us.  It lies at the
 * kernel's old end of file, where a larger size would expose it. */
bool pages_size_lags(const struct coherence *coherence, fuse_ino_t node,
		     pid_t thread)
{
	const struct node_cache *c =
		coherence->pages ? node_cache_find(coherence, node) : NULL;

	return c && c->size_lags && node_cache_size(c) &&
	       (!c->appender || c->appender == thread) &&
	       open_files_count(&coherence->view->open, node).all;
}

void pages_raise_size(struct coherence *coherence, fuse_ino_t node,
		      fs_done_fn done, void *arg)
{
	struct node_cache *c = node_cache_get(coherence, node);
	const uint64_t size = node_cache_size(c);

	assert(size);
	c->next_size = size;
	if (c->unmarked) /* The size may include that write already. */
		node_cache_mark_stale(c, c->safe_size, NO_LIMIT, false);
	node_cache_mark_stale(c, size - 1, page_ceil(size), true);
	page_waiter_await(page_waiter_new(c, NULL, done, arg), waiter_succeed);
}

bool pages_is_raising_size(const struct coherence *coherence, fuse_ino_t node)
{
	const struct node_cache *c = node_cache_find(coherence, node);

	return c && c->raising;
}

bool pages_take_unreported_size(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = node_cache_find(coherence, node);
	const bool unreported = c && c->size_unreported;

	if (unreported && !cache_is_stale(c))
		c->size_unreported = false;
	return unreported;
}

void pages_note_size_reported(struct coherence *coherence, fuse_ino_t node,
			      pid_t thread)
{
	struct node_cache *c = node_cache_find(coherence, node);

	/* Raising makes the kernel ignore the reply, and cannot lower a size.
	 */
	if (!c || cache_is_stale(c) ||
	    (!c->oversize.suspected &&
	     pages_size_lags(coherence, node, thread)))
		return;
	if (oversize_size_reported(&c->oversize, thread)) {
		c->size_floor = NO_LIMIT;
		c->size_lags = false;
	}
}

void pages_note_truncation(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = node_cache_find(coherence, node);

	if (!c)
		return;
	cache_cancel_raise(c);
	c->oversize.suspected = c->size_differs = false;
	c->size_floor = NO_LIMIT;
}

/* The kernel writes back and drops a dirty mapped page only after the reply, so
 * the wait needs a timeout. */
static void truncation_on_deadline(struct timer *t)
{
	waiter_succeed(container_of(t, struct page_waiter, deadline));
}

/* The kernel leaves its pages alone if the new size is the one that it has.
 * A raise must not come after the truncation. */
void pages_truncated(struct coherence *coherence, fuse_ino_t node,
		     fs_done_fn done, void *arg)
{
	struct node_cache *c = node_cache_find(coherence, node);
	const bool stale =
		c && (node_cache_mark_gap(c, NO_LIMIT) || c->raising);
	struct page_waiter *w;

	pages_note_truncation(coherence, node);
	if (!stale) {
		done(arg, 0);
		return;
	}
	w = page_waiter_new(c, NULL, done, arg);
	loop_timer_start(coherence->env->loop, &w->deadline, LOCKED_PAGE_MS,
			 truncation_on_deadline);
	page_waiter_await(w, waiter_succeed);
}

void pages_before_extension(struct coherence *coherence, fuse_ino_t node,
			    uint64_t size, fs_done_fn done, void *arg)
{
	struct node_cache *c = node_cache_get(coherence, node);

	(void)node_cache_mark_gap(c, size);
	page_waiter_await(page_waiter_new(c, NULL, done, arg), waiter_succeed);
}

void pages_note_thread(struct coherence *coherence, fuse_ino_t node,
		       pid_t thread)
{
	struct node_cache *c = node_cache_find(coherence, node);

	if (c)
		oversize_note_thread(&c->oversize, thread);
}

void pages_note_expiry(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = node_cache_find(coherence, node);

	if (c)
		oversize_notified(&c->oversize);
}

bool pages_should_postpone_move(const struct coherence *coherence,
				fuse_ino_t node)
{
	const struct node_cache *c = node_cache_find(coherence, node);

	return c && (c->appender || oversize_is_paused(&c->oversize));
}

bool pages_may_be_cached(const struct coherence *coherence, fuse_ino_t node,
			 uint64_t offset)
{
	const struct node_cache *c = node_cache_find(coherence, node);

	return !c || cache_is_stale(c) || c->cached_end > page_floor(offset);
}

void pages_note_empty(struct coherence *coherence, fuse_ino_t node)
{
	node_cache_get(coherence, node)->cached_end = 0;
}

void pages_collect(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = node_cache_find(coherence, node);

	if (c)
		cache_collect(c);
}

/* Zeros that a race has left in the kernel must not outlive the descriptors.
 * Otherwise, unless an invalidation is pending, the pages were already outdated
 * when this descriptor was opened, and that open has dropped them. */
void pages_released(struct coherence *coherence, struct node *n)
{
	struct node_cache *c = node_cache_find(coherence, n->s.id);

	if (c && c->raced &&
	    !open_files_count(&coherence->view->open, n->s.id).all) {
		c->raced = false;
		c->old_version = 0;
		session_expire_attrs(coherence->env->device, n->s.id);
		node_pages_event(n, PAGES_CONTENT_REPLACED);
		nodes_save(&coherence->view->nodes, n);
	} else if (n->pages == NODE_PAGES_OUTDATED) {
		node_pages_event(n, PAGES_DROPPED);
		nodes_save(&coherence->view->nodes, n);
	}
	pages_collect(coherence, n->s.id);
}
