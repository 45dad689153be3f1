/*
 * Scan-resistant retention, the default: keeps the data that is in use.
 *
 * An epoch reads every file once.  If the data set is larger than the cache,
 * keeping the same files gives as many hits as any policy can, and replacing
 * them loses hits.  So a file that finds no free space displaces only, in this
 * order:
 *
 *  1. idle data (trees.h);
 *  2. files that were written and never read;
 *  3. if it is being read again (reuse.h), files that the same epochs would
 *     have read by now: see retain_yields().
 *
 * doc/development/architecture.md compares this with other policies.
 */

#include "core/policy/evictor.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "core/policy/trees.h"

/* In the order of eviction. */
enum queue {
	EXPIRED, /* written, and unread for the idle time */
	WRITTEN,
	READ,
	N_QUEUES
};

struct retain {
	struct evictor evictor;
	struct list queues[N_QUEUES]; /* the least recently used first */
	uint64_t bytes[N_QUEUES];
	uint64_t now;
	uint64_t load, load_began; /* the latest load */
	struct reuse reuse;
	struct trees trees;
};

static struct retain *to_retain(struct evictor *e)
{
	return container_of(e, struct retain, evictor);
}

static struct evictor *retain_create(uint64_t idle_ms)
{
	struct retain *r = mem_alloc(sizeof(*r));
	enum queue q;

	r->evictor.ops = &evictor_retain;
	for (q = 0; q < N_QUEUES; q++)
		list_init(&r->queues[q]);
	reuse_init(&r->reuse);
	trees_init(&r->trees, idle_ms);
	return &r->evictor;
}

static void retain_destroy(struct evictor *e)
{
	struct retain *r = to_retain(e);

	trees_close(&r->trees);
	reuse_close(&r->reuse);
	free(r);
}

static enum queue queue_of(const struct evict_node *n)
{
	if (!n->written)
		return READ;
	return n->expired ? EXPIRED : WRITTEN;
}

static struct evict_node *retain_oldest(struct retain *r, enum queue q)
{
	if (list_empty(&r->queues[q]))
		return NULL;
	return list_entry(r->queues[q].next, struct evict_node, link);
}

static void retain_enqueue(struct retain *r, struct evict_node *n)
{
	const enum queue q = queue_of(n);
	const struct evict_node *oldest = retain_oldest(r, q);

	if (oldest && n->used_ms < oldest->used_ms)
		list_push_front(&r->queues[q], &n->link);
	else
		list_push_back(&r->queues[q], &n->link);
	r->bytes[q] += n->size;
}

static void retain_dequeue(struct retain *r, struct evict_node *n)
{
	assert(r->bytes[queue_of(n)] >= n->size);
	r->bytes[queue_of(n)] -= n->size;
	list_remove(&n->link);
}

static void retain_insert(struct evictor *e, struct evict_node *n,
			  const struct evict_place *place)
{
	struct retain *r = to_retain(e);

	r->now = MAX(r->now, n->used_ms);
	n->expired = false;
	retain_enqueue(r, n);
	trees_insert(&r->trees, n, place);
}

static void retain_remove(struct evictor *e, struct evict_node *n)
{
	retain_dequeue(to_retain(e), n);
	trees_remove(&to_retain(e)->trees, n);
}

static void retain_resize(struct evictor *e, struct evict_node *n,
			  uint64_t size)
{
	struct retain *r = to_retain(e);

	r->bytes[queue_of(n)] += size - n->size;
	trees_resize(&r->trees, n, size);
}

static void retain_read(struct evictor *e, struct evict_node *n,
			const struct evict_read *reported)
{
	struct retain *r = to_retain(e);
	struct evict_read read = *reported;
	struct visit visit;

	read.now_ms = r->now = MAX(r->now, read.now_ms);
	reuse_record(&r->reuse, &read,
		     r->bytes[EXPIRED] + r->bytes[WRITTEN] + r->bytes[READ],
		     e->spare_memory);
	if (!n && !read.place)
		return;
	visit = reuse_take(&r->reuse, read.id, r->now);
	if (n)
		retain_dequeue(r, n);
	trees_read(&r->trees, n, &read, &visit);
	if (n)
		retain_enqueue(r, n);
}

static void retain_find_idle(struct retain *r, uint64_t now)
{
	struct evict_node *n;

	r->now = MAX(r->now, now);
	trees_find_idle(&r->trees, r->now);
	while ((n = retain_oldest(r, WRITTEN)) &&
	       r->now - n->used_ms >= r->trees.idle_ms) {
		retain_dequeue(r, n);
		n->expired = true;
		retain_enqueue(r, n);
	}
}

/* Walks over all files in the order of eviction, up to the end of `last`. */
static struct evict_node *retain_next(struct retain *r, struct evict_node *n,
				      enum queue last)
{
	enum queue q = EXPIRED;
	struct list *link = &r->queues[q];

	if (!n || trees_is_idle(&r->trees, n)) {
		n = trees_next_idle(&r->trees, n);
		if (n)
			return n;
	} else {
		q = queue_of(n);
		link = &n->link;
	}
	for (;;) {
		link = link->next;
		if (link == &r->queues[q]) {
			if (q >= last)
				return NULL;
			link = &r->queues[++q];
			continue;
		}
		n = list_entry(link, struct evict_node, link);
		if (!trees_is_idle(&r->trees, n))
			return n;
	}
}

/* Whether `n`, which has been read and is not idle, yields to a demand. */
static bool retain_yields(const struct retain *r, const struct evict_node *n,
			  const struct evict_need *need)
{
	const struct visit v = reuse_latest(&r->reuse, need->id, r->now);

	if (need->load && n->used_ms < r->load_began)
		return true;
	if (n->used_ms >= v.previous)
		return false;
	/* Missing two visits is no proof, since epochs are shuffled.  `n` must
	 * have missed three, or be unused since the other file's data set came
	 * into use. */
	return n->used_ms < v.before_previous ||
	       trees_overtakes(&r->trees, need->place, &v, n);
}

static struct evict_node *retain_victim(struct evictor *e,
					const struct evict_need *need,
					struct evict_node *after)
{
	const enum queue last =
		need->kind == EVICT_SPECULATIVE ? EXPIRED : READ;
	struct retain *r = to_retain(e);
	struct evict_node *n;

	if (!after)
		retain_find_idle(r, need->now_ms);
	if (need->load > r->load) {
		r->load = need->load;
		r->load_began = r->now;
	}
	n = retain_next(r, after, last);
	if (n && need->id && n->id == need->id)
		n = retain_next(r, n, last);
	if (!n || need->kind == EVICT_FORCED || n->written ||
	    trees_is_idle(&r->trees, n))
		return n;
	return retain_yields(r, n, need) ? n : NULL;
}

static uint64_t retain_idle_bytes(struct evictor *e, uint64_t now_ms)
{
	struct retain *r = to_retain(e);

	retain_find_idle(r, now_ms);
	return r->trees.idle_bytes + r->bytes[EXPIRED];
}

/* Reading each file once moves nothing, even if idle data would yield. */
static bool retain_promotes(struct evictor *e, uint64_t id)
{
	const struct retain *r = to_retain(e);

	return reuse_latest(&r->reuse, id, r->now).previous != 0;
}

static struct evict_place retain_place(struct evictor *e,
				       const struct evict_node *n)
{
	return trees_place(&to_retain(e)->trees, n);
}

const struct evictor_ops evictor_retain = {
	.name = "retain",
	.create = retain_create,
	.destroy = retain_destroy,
	.insert = retain_insert,
	.remove = retain_remove,
	.resize = retain_resize,
	.read = retain_read,
	.victim = retain_victim,
	.idle_bytes = retain_idle_bytes,
	.promotes = retain_promotes,
	.place = retain_place,
};
