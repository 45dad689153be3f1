/*
 * Checks cached writes against the sizes that the kernel was recently given;
 * erased_writes.h explains why.  Time is counted in timer ticks, so that it
 * excludes a stall of this process.
 */
#include "fuse/coherence/erased_writes.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/map.h"
#include "base/mem.h"

enum {
	TICKS = 10,
	TICK_MS = ERASED_WRITES_MS / TICKS,
	SIZES_MAX = 256, /* Older ones expire even if the node stays busy. */
	CACHE_LINE = 64,
	SEVERAL_THREADS = -1,
};

struct reported_size {
	struct list link;
	uint64_t version, size, page_end;
	pid_t thread;   /* that has received it, or SEVERAL_THREADS */
	unsigned ticks; /* until it expires */
	/* The page may be valid.  Otherwise a write keeps it locked. */
	bool filled;
	bool written;       /* by another thread, behind the size */
	struct map refused; /* a set of write_part_key() */
};

struct cached_write {
	pid_t thread;
	uint64_t offset, end;
	const char *bytes;
};

void erased_writes_init(struct erased_writes *e, struct loop *loop,
			const struct erased_writes_ops *ops)
{
	*e = (struct erased_writes){ .loop = loop, .ops = ops };
	list_init(&e->sizes);
	list_init(&e->tick.link);
}

static void reported_size_free(struct erased_writes *e, struct reported_size *s)
{
	list_remove(&s->link);
	e->n_sizes--;
	map_close(&s->refused);
	free(s);
}

void erased_writes_close(struct erased_writes *e)
{
	struct list *l, *next;

	loop_timer_stop(&e->tick);
	for (l = e->sizes.next; l != &e->sizes; l = next) {
		next = l->next;
		reported_size_free(e,
				   list_entry(l, struct reported_size, link));
	}
}

static void erased_writes_on_tick(struct timer *t)
{
	struct erased_writes *e = container_of(t, struct erased_writes, tick);
	const bool busy = e->ops->is_busy(e);
	uint64_t stale = UINT64_MAX;
	struct reported_size *s;
	struct list *l, *next;

	for (l = e->sizes.next; l != &e->sizes; l = next) {
		next = l->next;
		s = list_entry(l, struct reported_size, link);
		s->ticks -= !busy;
		if (s->ticks && e->n_sizes <= SIZES_MAX)
			continue;
		if (s->written && s->size < stale)
			stale = s->size;
		reported_size_free(e, s);
	}
	if (e->n_sizes)
		loop_timer_start(e->loop, t, TICK_MS, erased_writes_on_tick);
	if (stale != UINT64_MAX)
		e->ops->invalidate(e, stale);
}

void erased_writes_note_size(struct erased_writes *e, uint64_t version,
			     uint64_t size, pid_t thread, uint64_t cached_end)
{
	const uint64_t page = (uint64_t)getpagesize();
	struct reported_size *s = NULL;

	if (size % page == 0) /* Whole pages are dropped, not zeroed. */
		return;
	if (e->n_sizes)
		s = list_entry(e->sizes.prev, struct reported_size, link);
	else
		loop_timer_start(e->loop, &e->tick, TICK_MS,
				 erased_writes_on_tick);
	if (!s || s->version != version || s->size != size) {
		s = mem_alloc(sizeof(*s));
		s->version = version;
		s->size = size;
		s->page_end = size - size % page + page;
		s->thread = thread;
		map_init(&s->refused);
		list_push_back(&e->sizes, &s->link);
		e->n_sizes++;
	}
	if (!thread || thread != s->thread)
		s->thread = SEVERAL_THREADS;
	s->filled |= cached_end > s->page_end - page;
	s->ticks = TICKS;
}

void erased_writes_note_filled(struct erased_writes *e, uint64_t from,
			       uint64_t to)
{
	struct reported_size *s;

	for (struct list *l = e->sizes.next; l != &e->sizes; l = l->next) {
		s = list_entry(l, struct reported_size, link);
		s->filled |= from + (uint64_t)getpagesize() <= s->page_end &&
			     to >= s->page_end;
	}
}

/* Finds the part of the write that `s` may erase.  False: there is none. */
static bool write_part_find(const struct cached_write *w,
			    const struct reported_size *s,
			    struct cached_write *part)
{
	part->thread = w->thread;
	part->offset = w->offset > s->size ? w->offset : s->size;
	part->end = w->end < s->page_end ? w->end : s->page_end;
	if (part->offset >= part->end || s->thread == w->thread)
		return false;
	part->bytes = w->bytes + (part->offset - w->offset);
	return true;
}

/* If the kernel zeroes the page while we read the request, only some of the
 * processor's cache lines are zero.  That test would too often refuse a program
 * with a single thread that we cannot identify. */
static bool write_part_looks_erased(const struct cached_write *part)
{
	const uint64_t unit =
		part->thread ? CACHE_LINE : (uint64_t)getpagesize();
	const char *bytes;
	uint64_t at, len;

	for (at = part->offset; at < part->end; at += len) {
		bytes = part->bytes + (at - part->offset);
		len = unit - at % unit;
		len = len < part->end - at ? len : part->end - at;
		if (!bytes[0] && memcmp(bytes, bytes + 1, len - 1) == 0)
			return true;
	}
	return false;
}

/* Without the offset, which may differ when an append is repeated. */
static uint64_t write_part_key(const struct cached_write *part)
{
	return (uint64_t)part->thread << 32 |
	       crc32c(0, part->bytes, part->end - part->offset);
}

/* Each size refuses a separate attempt, as each may erase one. */
bool erased_writes_admit(struct erased_writes *e, pid_t thread, uint64_t offset,
			 const char *bytes, size_t len)
{
	const struct cached_write w = { thread, offset, offset + len, bytes };
	struct cached_write part;
	struct reported_size *s;
	struct list *l;

	erased_writes_note_filled(e, w.offset, w.end);
	for (l = e->sizes.next; l != &e->sizes; l = l->next) {
		s = list_entry(l, struct reported_size, link);
		if (s->filled && write_part_find(&w, s, &part) &&
		    write_part_looks_erased(&part) &&
		    !map_put(&s->refused, write_part_key(&part), s))
			return false;
	}
	for (l = e->sizes.next; l != &e->sizes; l = l->next) {
		s = list_entry(l, struct reported_size, link);
		if (!write_part_find(&w, s, &part))
			continue;
		s->written = true;
		map_remove(&s->refused, write_part_key(&part));
	}
	return true;
}
