/*
 * Invalidates stale ranges of the kernel's page cache, and delays replies until
 * that is done.  page_cache.h explains the rule.
 *
 * Each node that is written or has changed version gets a record of the range
 * that the kernel may have cached, so most direct writes need no invalidation.
 * Stale ranges are merged while an invalidation runs.  The record is freed with
 * the node's last descriptor.
 *
 * If an append through the page cache lands at another offset than the kernel
 * has assumed, the pages that it has
 * filled are invalidated.  The kernel keeps the last page locked during the
 * WRITE, unless that page was read before.  Invalidating a locked page would
 * deadlock, so that page is left out.  If the page was read but has been
 * evicted since, it is locked after all, and the invalidation cannot end before
 * the reply.  We then fail the write, which makes the kernel discard its pages.
 *
 * Pages are invalidated in the same way after a write that starts beyond the
 * kernel's end of file.  Newer kernels treat the gap as a hole, and zero it in
 * the page that contains the old end.
 */
#include "fuse/coherence/page_cache.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuse/coherence/erased_writes.h"
#include "fuse/coherence/oversize.h"
#include "fuse/session/invalidate.h"
#include "fuse/session/receivers.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

enum { THREADS = 8, LOCKED_PAGE_MS = 5000 };

#define NO_LIMIT UINT64_MAX

struct pages {
	struct map caches;     /* struct node_cache, by node */
	struct workpool *pool; /* NULL until the first invalidation */
	struct oversize_queue queue;
};

struct node_cache {
	struct coherence *coherence;
	fuse_ino_t node;
	unsigned refs;       /* requests and callbacks that use it */
	uint64_t cached_end; /* No page from here on is valid in the kernel. */
	/* The largest size that exposes no stale page, or NO_LIMIT. */
	uint64_t safe_size;
	/* The kernel's size may be too small, but is at least this; or
	 * NO_LIMIT. */
	uint64_t size_floor;
	unsigned unmarked; /* direct writes whose range is not stale yet */
	/* The version whose outdated pages are being invalidated, or 0. */
	uint64_t old_version;
	bool size_unreported; /* No GETATTR has arrived since the last move. */
	bool cached_appends;  /* An append has used the page cache. */
	bool spoiled; /* The cached write in flight has left wrong bytes. */

	uint64_t stale_from, stale_to; /* of the next invalidation; or empty */
	bool running;
	struct invalidation invalidation;
	/* Waiting for the next invalidation, and for the running one. */
	struct list next_waiters, waiters;

	struct oversize oversize;
	struct list paused; /* writes that wait for the end of its pause */

	struct erased_writes erased;
	uint64_t erased_position; /* of the receivers, at its last tick */
	bool size_differs;        /* The kernel's size may not be the node's. */
	bool raced; /* The node was being written at such a time. */
	/* The size that the reply to a direct write will set, or 0. */
	uint64_t pending_size;
};

/* A request that may have to wait for an invalidation. */
struct page_waiter {
	struct node_cache *cache;
	struct pages_io io;
	fs_done_fn done;
	void *arg;
	void (*resume)(struct page_waiter *w); /* when it leaves its list */
	struct list link;
	struct timer deadline;
	struct oversize_read read;
};

static void cache_advance(struct node_cache *c);
static void cache_on_erased(struct erased_writes *e, uint64_t offset);

static uint64_t page_floor(uint64_t offset)
{
	return offset - offset % (uint64_t)getpagesize();
}

static uint64_t page_ceil(uint64_t offset)
{
	return page_floor(offset + (uint64_t)getpagesize() - 1);
}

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

static struct node_cache *cache_find(const struct coherence *coherence,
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

static struct node_cache *cache_get(struct coherence *coherence,
				    fuse_ino_t node)
{
	static const struct erased_writes_ops ops = { cache_is_busy,
						      cache_on_erased };
	struct node_cache *c = cache_find(coherence, node);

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

static uint64_t cache_size(const struct node_cache *c)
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

static void cache_note_filled(struct node_cache *c, uint64_t end)
{
	if (end > c->cached_end)
		c->cached_end = end;
}

/* Adds a range to the next invalidation.  With `whole` that includes pages that
 * are not known to be valid, so it waits for every READ in flight. */
static void cache_mark_stale(struct node_cache *c, uint64_t from, uint64_t to,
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
static bool cache_mark_gap(struct node_cache *c, uint64_t offset)
{
	if (offset <= c->size_floor || c->cached_end <= c->size_floor ||
	    c->cached_end == NO_LIMIT ||
	    page_floor(c->cached_end - 1) >= offset)
		return false;
	cache_mark_stale(c, c->cached_end - 1, NO_LIMIT, false);
	return true;
}

/* The kernel's size will be `size` at least. */
static void cache_raise_floor(struct node_cache *c, uint64_t size)
{
	if (size >= cache_size(c))
		c->size_floor = NO_LIMIT;
	else if (size > c->size_floor)
		c->size_floor = size;
}

static void cache_limit_size(struct node_cache *c, uint64_t size)
{
	if (size < c->safe_size)
		c->safe_size = size;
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

	c->running = false;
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
				       .to = c->stale_to };
	c->stale_from = c->stale_to = 0;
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

	cache_mark_stale(c, offset, NO_LIMIT, false);
	cache_advance(c);
}

static struct page_waiter *waiter_new(struct node_cache *c,
				      const struct pages_io *io,
				      fs_done_fn done, void *arg)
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

static void waiter_end(struct page_waiter *w, int result)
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
	waiter_end(w, 0);
}

/* Calls `resume` when all ranges that are stale now have been invalidated. */
static void waiter_await(struct page_waiter *w,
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
	struct node_cache *c = cache_get(coherence, n->s.id);

	session_expire_attrs(coherence->env->device, n->s.id);
	c->oversize.suspected |= n->s.size < old_size;
	c->size_unreported = true;
	c->size_differs |= n->s.size != old_size;
	if (old_size == UINT64_MAX)
		c->size_floor = 0;
	else if (old_size < c->size_floor)
		c->size_floor = old_size;
	if (n->s.size < c->size_floor)
		c->size_floor = n->s.size;
	if (open_files_count(&coherence->view->open, n->s.id).all) {
		oversize_notified(&c->oversize);
		cache_limit_size(c, kept);
		cache_mark_stale(c, kept, NO_LIMIT, c->oversize.suspected);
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
	pages_moved(coherence, n, old_size, extends ? old_size : 0);
}

void pages_wait(struct coherence *coherence, struct node *n, fs_done_fn done,
		void *arg)
{
	if (node_is_invalidating(n))
		waiter_await(waiter_new(cache_get(coherence, n->s.id), NULL,
					done, arg),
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
	struct node_cache *c = cache_find(coherence, n->s.id);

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

bool pages_take_unreported_size(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = cache_find(coherence, node);
	const bool unreported = c && c->size_unreported;

	if (unreported && !cache_is_stale(c))
		c->size_unreported = false;
	return unreported;
}

void pages_note_size_reported(struct coherence *coherence, fuse_ino_t node,
			      pid_t thread)
{
	struct node_cache *c = cache_find(coherence, node);

	if (c && !cache_is_stale(c) &&
	    oversize_size_reported(&c->oversize, thread))
		c->size_floor = NO_LIMIT;
}

void pages_note_truncation(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = cache_find(coherence, node);

	if (!c)
		return;
	c->oversize.suspected = c->size_differs = false;
	c->size_floor = NO_LIMIT;
}

/* The kernel writes back and drops a dirty mapped page only after the reply, so
 * the wait needs a timeout. */
static void truncation_on_deadline(struct timer *t)
{
	waiter_succeed(container_of(t, struct page_waiter, deadline));
}

/* The kernel leaves its pages alone if the new size is the one that it has. */
void pages_truncated(struct coherence *coherence, fuse_ino_t node,
		     fs_done_fn done, void *arg)
{
	struct node_cache *c = cache_find(coherence, node);
	const bool stale = c && cache_mark_gap(c, NO_LIMIT);
	struct page_waiter *w;

	pages_note_truncation(coherence, node);
	if (!stale) {
		done(arg, 0);
		return;
	}
	w = waiter_new(c, NULL, done, arg);
	loop_timer_start(coherence->env->loop, &w->deadline, LOCKED_PAGE_MS,
			 truncation_on_deadline);
	waiter_await(w, waiter_succeed);
}

void pages_before_extension(struct coherence *coherence, fuse_ino_t node,
			    uint64_t size, fs_done_fn done, void *arg)
{
	struct node_cache *c = cache_get(coherence, node);

	(void)cache_mark_gap(c, size);
	waiter_await(waiter_new(c, NULL, done, arg), waiter_succeed);
}

void pages_note_thread(struct coherence *coherence, fuse_ino_t node,
		       pid_t thread)
{
	struct node_cache *c = cache_find(coherence, node);

	if (c)
		oversize_note_thread(&c->oversize, thread);
}

void pages_note_expiry(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = cache_find(coherence, node);

	if (c)
		oversize_notified(&c->oversize);
}

bool pages_should_postpone_move(const struct coherence *coherence,
				fuse_ino_t node)
{
	const struct node_cache *c = cache_find(coherence, node);

	return c && (c->cached_appends || oversize_is_paused(&c->oversize));
}

bool pages_may_be_cached(const struct coherence *coherence, fuse_ino_t node,
			 uint64_t offset)
{
	const struct node_cache *c = cache_find(coherence, node);

	return !c || cache_is_stale(c) || c->cached_end > page_floor(offset);
}

void pages_note_empty(struct coherence *coherence, fuse_ino_t node)
{
	cache_get(coherence, node)->cached_end = 0;
}

void pages_collect(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = cache_find(coherence, node);

	if (c)
		cache_collect(c);
}

/* Zeros that a race has left in the kernel must not outlive the descriptors.
 * Otherwise, unless an invalidation is pending, the pages were already outdated
 * when this descriptor was opened, and that open has dropped them. */
void pages_released(struct coherence *coherence, struct node *n)
{
	struct node_cache *c = cache_find(coherence, n->s.id);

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

/* ---- reads ---- */

void pages_note_read(struct coherence *coherence, fuse_ino_t node, uint64_t end)
{
	struct node_cache *c = cache_find(coherence, node);

	if (!c)
		return;
	cache_note_filled(c, page_ceil(end));
	erased_writes_note_filled(&c->erased, 0, page_ceil(end));
}

static void pages_on_read_allowed(struct oversize_read *r, int result)
{
	waiter_end(container_of(r, struct page_waiter, read), result);
}

void pages_read_ends(void *begun, int result)
{
	struct page_waiter *w = begun;
	enum oversize_end end = READ_FULL;

	if (result >= 0 && (uint64_t)result < w->io.len)
		end = w->io.offset > cache_size(w->cache) ? READ_BEHIND_END
							  : READ_TO_END;
	oversize_read_ends(&w->cache->oversize, &w->read, result, end);
}

void *pages_read_begins(struct coherence *coherence, const struct pages_io *io,
			fs_done_fn done, void *arg)
{
	struct node_cache *c = cache_get(coherence, io->node);
	struct page_waiter *w = waiter_new(c, io, done, arg);

	cache_note_filled(c, page_ceil(io->offset + io->len));
	erased_writes_note_filled(&c->erased, io->offset,
				  page_ceil(io->offset + io->len));
	w->read.thread = io->thread;
	w->read.done = pages_on_read_allowed;
	oversize_read_begins(&c->oversize, &w->read,
			     io->offset + io->len > cache_size(c));
	return w;
}

/* ---- writes ---- */

bool pages_admit_write(struct coherence *coherence, const struct pages_io *io,
		       const char *bytes)
{
	struct node_cache *c = cache_find(coherence, io->node);

	if (!c || !io->cached)
		return true;
	c->raced |= c->size_differs;
	return erased_writes_admit(&c->erased, io->thread, io->offset, bytes,
				   io->len);
}

static void refusal_end(struct page_waiter *w)
{
	oversize_write_ends(&w->cache->oversize, w->io.thread);
	waiter_end(w, -EINTR);
}

static void refusal_on_deadline(struct timer *t)
{
	refusal_end(container_of(t, struct page_waiter, deadline));
}

/* The kernel marks the pages of a failed write as invalid, so the next attempt
 * locks them.  They must not count as cached then. */
void pages_refuse_write(struct coherence *coherence, const struct pages_io *io,
			fs_done_fn done, void *arg)
{
	struct page_waiter *w =
		waiter_new(cache_get(coherence, io->node), io, done, arg);

	cache_mark_stale(w->cache, io->offset, NO_LIMIT, false);
	loop_timer_start(coherence->env->loop, &w->deadline, LOCKED_PAGE_MS,
			 refusal_on_deadline);
	waiter_await(w, refusal_end);
}

/* The real offset of the written bytes.  The kernel sends one append at
 * a time. */
static uint64_t write_offset(const struct page_waiter *w)
{
	const struct node *n =
		nodes_get(&w->cache->coherence->view->nodes, w->io.node);

	return w->io.append && n ? n->s.appended_end - w->io.len : w->io.offset;
}

void pages_write_ends(void *begun, int result)
{
	struct page_waiter *w = begun;
	struct node_cache *c = w->cache;
	const struct pages_io *io = &w->io;
	const uint64_t at = write_offset(w);
	const bool gap = !io->append && cache_mark_gap(c, io->offset);
	/* While any page may be cached, each write needs an invalidation. */
	const bool to_the_end = io->append || c->cached_end == NO_LIMIT;

	c->spoiled = io->cached && (gap || at != io->offset);
	if (!io->cached)
		c->unmarked--;
	else if (page_ceil(io->offset) < page_floor(io->offset + io->len))
		cache_note_filled(c, page_floor(io->offset + io->len));
	if (result < 0) {
		oversize_write_ends(&c->oversize, io->thread);
		waiter_end(w, result);
		return;
	}
	if (!io->cached && (at != io->offset || c->oversize.suspected))
		c->size_differs = true;
	else if (!io->cached)
		c->pending_size = at + io->len;
	if (io->append) /* Its offset is the kernel's size. */
		c->oversize.suspected = io->offset > at;
	if (!io->cached)
		cache_mark_stale(
			c, at, to_the_end ? NO_LIMIT : page_ceil(at + io->len),
			c->oversize.suspected && io->append);
	else if (at != io->offset)
		cache_mark_stale(c, at < io->offset ? at : io->offset, NO_LIMIT,
				 false);
	if (io->append)
		c->oversize.end_cached = false;
	waiter_end(w, result);
}

void *pages_write_begins(struct coherence *coherence, const struct pages_io *io,
			 fs_done_fn done, void *arg)
{
	struct node_cache *c = cache_get(coherence, io->node);

	oversize_note_thread(&c->oversize, io->thread);
	if (io->cached && io->append) {
		c->cached_appends = true;
		/* The kernel takes no size at all until this one has ended. */
		oversize_write_ends(&c->oversize, 0);
	} else if (!io->cached) {
		c->unmarked++;
		if (c->cached_end)
			cache_limit_size(c, cache_size(c));
	}
	return waiter_new(c, io, done, arg);
}

/* Whether the reply will make the kernel's size larger than the file. */
static bool write_overshoots(const struct page_waiter *w)
{
	return w->io.offset + w->io.len > cache_size(w->cache);
}

static void write_answer(struct page_waiter *w, int result)
{
	struct oversize *o = &w->cache->oversize;

	w->cache->pending_size = 0;
	o->suspected |= write_overshoots(w);
	if (!result)
		cache_raise_floor(w->cache, w->io.offset + w->io.len);
	if (!result && !o->suspected &&
	    w->io.offset + w->io.len == cache_size(w->cache))
		w->cache->size_differs = false;
	oversize_write_ends(o, w->io.thread);
	waiter_end(w, result);
}

static void write_finish(struct page_waiter *w);

static void write_on_invalidated(struct page_waiter *w)
{
	const struct oversize *o = &w->cache->oversize;

	if (!w->io.cached &&
	    (oversize_is_guarding(o) || (write_overshoots(w) && o->end_cached)))
		write_finish(w);
	else
		write_answer(w, 0);
}

static void write_finish(struct page_waiter *w)
{
	struct node_cache *c = w->cache;

	if (oversize_is_paused(&c->oversize) &&
	    !(w->io.cached && (w->io.append || c->spoiled))) {
		w->resume = write_finish;
		list_push_back(&c->paused, &w->link);
		return;
	}
	if (w->io.cached && !c->spoiled) {
		write_answer(w, 0);
		return;
	}
	if (write_overshoots(w) && c->oversize.end_cached) {
		c->oversize.end_cached = false;
		c->oversize.suspected = true;
		cache_mark_stale(c, cache_size(c), NO_LIMIT, !w->io.cached);
	}
	waiter_await(w, write_on_invalidated);
}

void pages_abandon_write(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = cache_find(coherence, node);

	if (c && c->pending_size) {
		c->pending_size = 0;
		c->size_differs = true;
	}
}

static void write_on_deadline(struct timer *t)
{
	write_answer(container_of(t, struct page_waiter, deadline), -EIO);
}

void pages_finish_write(struct coherence *coherence, const struct pages_io *io,
			fs_done_fn done, void *arg)
{
	struct page_waiter *w =
		waiter_new(cache_get(coherence, io->node), io, done, arg);

	if (io->cached && w->cache->spoiled)
		loop_timer_start(coherence->env->loop, &w->deadline,
				 LOCKED_PAGE_MS, write_on_deadline);
	write_finish(w);
}
