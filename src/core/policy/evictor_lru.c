/*
 * Least recently used: one list, the coldest file at the front.
 *
 * What lies in a slower tier comes up when its last two wants are both later
 * than the last want of the coldest file here: reading each file once moves
 * nothing.
 */

#include "core/policy/evictor.h"

#include <stdlib.h>

#include "base/mem.h"
#include "core/policy/ghosts.h"

struct lru {
	struct evictor evictor;
	struct list coldest_first; /* by rank, the tick of the last want */
	uint64_t now, n_nodes;
	struct ghosts ghosts; /* of files that were wanted and are not here */
};

static struct lru *to_lru(struct evictor *e)
{
	return container_of(e, struct lru, evictor);
}

static struct evictor *lru_create(void)
{
	struct lru *lru = mem_alloc(sizeof(*lru));

	lru->evictor.ops = &evictor_lru;
	list_init(&lru->coldest_first);
	lru->now = 1;
	return &lru->evictor;
}

static void lru_destroy(struct evictor *e)
{
	ghosts_close(&to_lru(e)->ghosts);
	free(to_lru(e));
}

static void push(struct lru *lru, struct evict_node *n)
{
	n->rank = ++lru->now;
	list_push_back(&lru->coldest_first, &n->link);
}

static void lru_insert(struct evictor *e, struct evict_node *n)
{
	to_lru(e)->n_nodes++;
	push(to_lru(e), n);
}

static void lru_touch(struct evictor *e, struct evict_node *n)
{
	list_remove(&n->link);
	push(to_lru(e), n);
}

static void lru_remove(struct evictor *e, struct evict_node *n)
{
	to_lru(e)->n_nodes--;
	list_remove(&n->link);
}

static void lru_missed(struct evictor *e, uint64_t id)
{
	struct lru *lru = to_lru(e);
	struct ghost *g;
	uint32_t now = (uint32_t)++lru->now | 1;

	ghosts_resize(&lru->ghosts, lru->n_nodes);
	g = ghosts_find(&lru->ghosts, id);
	if (!g) {
		ghosts_add(&lru->ghosts, id, now);
		return;
	}
	g->gap = now - g->tick;
	g->tick = now;
}

static bool lru_promotes(struct evictor *e, const struct evict_node *n)
{
	struct lru *lru = to_lru(e);
	const struct ghost *g = ghosts_find(&lru->ghosts, n->id);
	const struct evict_node *coldest;

	if (!g || g->gap == GHOST_NO_GAP || list_empty(&lru->coldest_first))
		return false;
	coldest = list_entry(lru->coldest_first.next, struct evict_node, link);
	return g->gap < lru->now - coldest->rank;
}

static struct evict_node *lru_victim(struct evictor *e,
				     const struct evict_node *n,
				     struct evict_node *after)
{
	struct list *head = &to_lru(e)->coldest_first;
	struct list *next = after ? after->link.next : head->next;

	if (n && next == &n->link)
		next = next->next;
	return next == head ? NULL : list_entry(next, struct evict_node, link);
}

const struct evictor_ops evictor_lru = {
	.name = "lru",
	.create = lru_create,
	.destroy = lru_destroy,
	.insert = lru_insert,
	.touch = lru_touch,
	.remove = lru_remove,
	.missed = lru_missed,
	.promotes = lru_promotes,
	.victim = lru_victim,
};
