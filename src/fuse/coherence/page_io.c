/*
 * The steps of READ and WRITE requests in page_cache.h.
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
#include <errno.h>

#include "fuse/coherence/node_cache.h"

/* ---- reads ---- */

void pages_note_read(struct coherence *coherence, fuse_ino_t node, uint64_t end)
{
	struct node_cache *c = node_cache_find(coherence, node);

	if (!c)
		return;
	node_cache_note_filled(c, page_ceil(end));
	erased_writes_note_filled(&c->erased, 0, page_ceil(end));
}

bool pages_size_may_be_too_large(const struct coherence *coherence,
				 fuse_ino_t node)
{
	const struct node_cache *c = node_cache_find(coherence, node);

	return c && c->oversize.suspected;
}

static void pages_on_quiet(struct oversize_read *r, int)
{
	page_waiter_end(container_of(r, struct page_waiter, read), 0);
}

static void getattr_on_invalidated(struct page_waiter *w)
{
	w->read.done = pages_on_quiet;
	oversize_await_quiet(&w->cache->oversize, &w->read);
}

static void getattr_on_turn(struct page_waiter *w)
{
	page_waiter_await(w, getattr_on_invalidated);
}

/* The GETATTR starts a pause.  It lets waiting writes and invalidations go
 * first, which a busy reader would otherwise starve. */
void pages_before_read(struct coherence *coherence, fuse_ino_t node,
		       pid_t thread, fs_done_fn done, void *arg)
{
	struct node_cache *c = node_cache_get(coherence, node);
	struct page_waiter *w = page_waiter_new(c, NULL, done, arg);

	w->read.thread = thread;
	w->resume = getattr_on_turn;
	list_push_back(&c->paused, &w->link);
	oversize_note_thread(&c->oversize, thread);
	c->oversize.resumed(&c->oversize);
}

static void pages_on_read_allowed(struct oversize_read *r, int result)
{
	page_waiter_end(container_of(r, struct page_waiter, read), result);
}

void pages_read_ends(void *begun, int result)
{
	struct page_waiter *w = begun;
	enum oversize_end end = READ_FULL;

	if (result >= 0 && (uint64_t)result < w->io.len)
		end = w->io.offset > node_cache_size(w->cache) ? READ_BEHIND_END
							       : READ_TO_END;
	oversize_read_ends(&w->cache->oversize, &w->read, result, end);
}

static enum oversize_reach read_reach(const struct node_cache *c,
				      const struct pages_io *io)
{
	const uint64_t size = node_cache_size(c), end = io->offset + io->len;

	if (end <= size)
		return READ_INSIDE;
	return end > page_ceil(size) ? READ_PAST_LAST_PAGE
				     : READ_INTO_LAST_PAGE;
}

void *pages_read_begins(struct coherence *coherence, const struct pages_io *io,
			fs_done_fn done, void *arg)
{
	struct node_cache *c = node_cache_get(coherence, io->node);
	struct page_waiter *w = page_waiter_new(c, io, done, arg);

	node_cache_note_filled(c, page_ceil(io->offset + io->len));
	erased_writes_note_filled(&c->erased, io->offset,
				  page_ceil(io->offset + io->len));
	w->read.thread = io->thread;
	w->read.done = pages_on_read_allowed;
	oversize_read_begins(&c->oversize, &w->read, read_reach(c, io));
	return w;
}

/* ---- writes ---- */

bool pages_admit_write(struct coherence *coherence, const struct pages_io *io,
		       const char *bytes)
{
	struct node_cache *c = node_cache_find(coherence, io->node);

	if (!c || !io->cached)
		return true;
	c->raced |= c->size_differs;
	return erased_writes_admit(&c->erased, io->thread, io->offset, bytes,
				   io->len);
}

static void refusal_end(struct page_waiter *w)
{
	oversize_write_ends(&w->cache->oversize, w->io.thread);
	page_waiter_end(w, -EINTR);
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
	struct page_waiter *w = page_waiter_new(
		node_cache_get(coherence, io->node), io, done, arg);

	node_cache_mark_stale(w->cache, io->offset, NO_LIMIT, false);
	loop_timer_start(coherence->env->loop, &w->deadline, LOCKED_PAGE_MS,
			 refusal_on_deadline);
	page_waiter_await(w, refusal_end);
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
	const bool gap = !io->append && node_cache_mark_gap(c, io->offset);
	/* While any page may be cached, each write needs an invalidation. */
	const bool to_the_end = io->append || c->cached_end == NO_LIMIT;

	c->spoiled = io->cached && (gap || at != io->offset);
	if (!io->cached)
		c->unmarked--;
	else if (page_ceil(io->offset) < page_floor(io->offset + io->len))
		node_cache_note_filled(c, page_floor(io->offset + io->len));
	if (result < 0) {
		oversize_write_ends(&c->oversize, io->thread);
		page_waiter_end(w, result);
		return;
	}
	if (!io->cached && (at != io->offset || c->oversize.suspected))
		c->size_differs = true;
	else if (!io->cached)
		c->pending_size = at + io->len;
	c->size_lags |= at > io->offset;
	if (io->append) /* Its offset is the kernel's size. */
		c->oversize.suspected = io->offset > at;
	if (!io->cached)
		node_cache_mark_stale(
			c, at, to_the_end ? NO_LIMIT : page_ceil(at + io->len),
			c->oversize.suspected && io->append);
	else if (at != io->offset)
		node_cache_mark_stale(c, at < io->offset ? at : io->offset,
				      NO_LIMIT, false);
	if (io->append)
		c->oversize.end_cached = false;
	page_waiter_end(w, result);
}

void *pages_write_begins(struct coherence *coherence, const struct pages_io *io,
			 fs_done_fn done, void *arg)
{
	struct node_cache *c = node_cache_get(coherence, io->node);

	oversize_note_thread(&c->oversize, io->thread);
	if (io->cached && io->append) {
		if (io->thread && (!c->appender || c->appender == io->thread))
			c->appender = io->thread;
		else
			c->appender = -1;
		/* The kernel takes no size at all until this one has ended. */
		oversize_write_ends(&c->oversize, 0);
	} else if (!io->cached) {
		c->unmarked++;
		if (c->cached_end)
			node_cache_limit_size(c, node_cache_size(c));
	}
	return page_waiter_new(c, io, done, arg);
}

/* Whether the reply will make the kernel's size larger than the file. */
static bool write_overshoots(const struct page_waiter *w)
{
	return w->io.offset + w->io.len > node_cache_size(w->cache);
}

static void write_answer(struct page_waiter *w, int result)
{
	struct oversize *o = &w->cache->oversize;

	w->cache->pending_size = 0;
	o->suspected |= write_overshoots(w);
	if (!result)
		node_cache_raise_floor(w->cache, w->io.offset + w->io.len);
	if (!result && !o->suspected &&
	    w->io.offset + w->io.len == node_cache_size(w->cache))
		w->cache->size_differs = w->cache->size_lags = false;
	oversize_write_ends(o, w->io.thread);
	page_waiter_end(w, result);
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
		node_cache_mark_stale(c, node_cache_size(c), NO_LIMIT,
				      !w->io.cached);
	}
	page_waiter_await(w, write_on_invalidated);
}

void pages_abandon_write(struct coherence *coherence, fuse_ino_t node)
{
	struct node_cache *c = node_cache_find(coherence, node);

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
	struct page_waiter *w = page_waiter_new(
		node_cache_get(coherence, io->node), io, done, arg);

	if (io->cached && w->cache->spoiled)
		loop_timer_start(coherence->env->loop, &w->deadline,
				 LOCKED_PAGE_MS, write_on_deadline);
	write_finish(w);
}
