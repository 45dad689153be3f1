/*
 * Least recently used: one list, the coldest file at the front.
 *
 * A file in a slower tier comes up when its last two visits are both later
 * than the last use of the coldest file here: reading each file once moves
 * nothing.  Speculative needs take only idle data, as with every policy.
 */

#include "core/policy/evictor.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "core/policy/trees.h"

struct lru {
	struct evictor evictor;
	struct list coldest_first;
	uint64_t now, bytes;
	struct reuse reuse;
	struct trees trees;
};

static struct lru *to_lru(struct evictor *e)
{
	return container_of(e, struct lru, evictor);
}

static struct evictor *lru_create(uint64_t idle_ms)
{
	struct lru *lru = mem_alloc(sizeof(*lru));

	lru->evictor.ops = &evictor_lru;
	list_init(&lru->coldest_first);
	reuse_init(&lru->reuse);
	trees_init(&lru->trees, idle_ms);
	return &lru->evictor;
}

static void lru_destroy(struct evictor *e)
{
	trees_close(&to_lru(e)->trees);
	reuse_close(&to_lru(e)->reuse);
	free(to_lru(e));
}

static void lru_insert(struct evictor *e, struct evict_node *n,
		       const struct evict_place *place)
{
	struct lru *lru = to_lru(e);

	n->written = false; /* a write is a use like any other */
	lru->now = MAX(lru->now, n->used_ms);
	lru->bytes += n->size;
	list_push_back(&lru->coldest_first, &n->link);
	trees_insert(&lru->trees, n, place);
}

static void lru_remove(struct evictor *e, struct evict_node *n)
{
	to_lru(e)->bytes -= n->size;
	list_remove(&n->link);
	trees_remove(&to_lru(e)->trees, n);
}

static void lru_resize(struct evictor *e, struct evict_node *n, uint64_t size)
{
	to_lru(e)->bytes += size - n->size;
	trees_resize(&to_lru(e)->trees, n, size);
}

static void lru_read(struct evictor *e, struct evict_node *n,
		     const struct evict_read *reported)
{
	struct lru *lru = to_lru(e);
	struct evict_read read = *reported;

	read.now_ms = lru->now = MAX(lru->now, read.now_ms);
	if (read.outcome == EVICT_FILL) {
		if (!n->size)
			return;
		read.len = 0;
	}
	reuse_record(&lru->reuse, &read, lru->bytes, e->spare_memory);
	if (n || read.place) {
		const struct visit visit =
			reuse_take(&lru->reuse, read.id, lru->now);

		trees_read(&lru->trees, n, &read, &visit);
	}
	if (n) {
		list_remove(&n->link);
		list_push_back(&lru->coldest_first, &n->link);
	}
}

static struct evict_node *lru_next(struct lru *lru, enum evict_kind kind,
				   struct evict_node *after)
{
	struct list *head = &lru->coldest_first;
	struct list *next = after ? after->link.next : head->next;

	if (kind == EVICT_SPECULATIVE)
		return trees_next_idle(&lru->trees, after);
	return next == head ? NULL : list_entry(next, struct evict_node, link);
}

static struct evict_node *lru_victim(struct evictor *e,
				     const struct evict_need *need,
				     struct evict_node *after)
{
	struct lru *lru = to_lru(e);
	struct evict_node *n;

	if (!after && need->kind == EVICT_SPECULATIVE)
		trees_find_idle(&lru->trees, need->now_ms, UINT64_MAX);
	n = lru_next(lru, need->kind, after);
	if (n && need->id && n->id == need->id)
		n = lru_next(lru, need->kind, n);
	return n;
}

static uint64_t lru_idle_bytes(struct evictor *e, uint64_t now_ms)
{
	trees_find_idle(&to_lru(e)->trees, now_ms, UINT64_MAX);
	return to_lru(e)->trees.idle_bytes;
}

static bool lru_promotes(struct evictor *e, uint64_t id)
{
	struct lru *lru = to_lru(e);
	const struct evict_node *coldest = lru_next(lru, EVICT_DEMAND, NULL);

	return coldest &&
	       coldest->used_ms <
		       reuse_latest(&lru->reuse, id, lru->now).previous;
}

static struct evict_place lru_place(struct evictor *e,
				    const struct evict_node *n)
{
	return trees_place(&to_lru(e)->trees, n);
}

const struct evictor_ops evictor_lru = {
	.name = "lru",
	.create = lru_create,
	.destroy = lru_destroy,
	.insert = lru_insert,
	.remove = lru_remove,
	.resize = lru_resize,
	.read = lru_read,
	.victim = lru_victim,
	.idle_bytes = lru_idle_bytes,
	.promotes = lru_promotes,
	.place = lru_place,
};
