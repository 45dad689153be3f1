/* The record of a node's cached pages; private to page_cache.c and page_io.c.
 */
#pragma once

#include <unistd.h>

#include "fuse/coherence/erased_writes.h"
#include "fuse/coherence/oversize.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/session/invalidate.h"

enum { LOCKED_PAGE_MS = 5000 };

#define NO_LIMIT UINT64_MAX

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
	bool size_lags; /* It has not been raised since a move grew the file. */
	uint64_t next_size; /* that the next invalidation raises it to, or 0 */
	bool raising;       /* The running one began with such a size. */
	/* The thread that has appended through the page cache; 0 for none, and
	 * -1 for several or an unknown one. */
	pid_t appender;
	bool spoiled; /* The cached write in flight has left wrong bytes. */

	uint64_t stale_from, stale_to; /* of the next invalidation; or empty */
	bool running;
	struct invalidation invalidation;
	/* Waiting for the next invalidation, and for the running one. */
	struct list next_waiters, waiters;

	struct oversize oversize;
	struct list paused; /* requests that wait for the end of its pause */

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

static inline uint64_t page_floor(uint64_t offset)
{
	return offset - offset % (uint64_t)getpagesize();
}

static inline uint64_t page_ceil(uint64_t offset)
{
	return page_floor(offset + (uint64_t)getpagesize() - 1);
}

struct node_cache *node_cache_find(const struct coherence *coherence,
				   fuse_ino_t node);
struct node_cache *node_cache_get(struct coherence *coherence, fuse_ino_t node);
uint64_t node_cache_size(const struct node_cache *c);
void node_cache_note_filled(struct node_cache *c, uint64_t end);
void node_cache_mark_stale(struct node_cache *c, uint64_t from, uint64_t to,
			   bool whole);
bool node_cache_mark_gap(struct node_cache *c, uint64_t offset);
void node_cache_raise_floor(struct node_cache *c, uint64_t size);
void node_cache_limit_size(struct node_cache *c, uint64_t size);
struct page_waiter *page_waiter_new(struct node_cache *c,
				    const struct pages_io *io, fs_done_fn done,
				    void *arg);
void page_waiter_end(struct page_waiter *w, int result);
void page_waiter_await(struct page_waiter *w,
		       void (*resume)(struct page_waiter *w));
