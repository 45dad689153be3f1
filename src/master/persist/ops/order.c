/* Per-path queues that keep overlapping persist operations in order. */

#include "master/persist/ops/order.h"

#include <assert.h>
#include <stdlib.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "base/path.h"

struct order_queue {
	uint64_t hash;
	struct list all;   /* places at or below the path, earliest first */
	struct list exact; /* those of them that are at the path itself */
	/* For both lists, the last search that has visited it, and its key. */
	struct {
		uint64_t search, key;
	} seen[2];
};

/* An entry's position in one queue. */
struct order_place {
	struct order_entry *entry;
	struct order_queue *queue;
	struct list link, exact_link;
	bool exact;
	bool blocked;
};

/* A walk from the root of a mount down to a path. */
struct path_descent {
	schema_bytes path;
	size_t at;
	uint64_t hash; /* of the path so far */
};

static struct path_descent descent_begin(uint32_t mount, schema_bytes path)
{
	return (struct path_descent){ path, 0,
				      XXH3_64bits(&mount, sizeof(mount)) };
}

/* Descends by one component.  Returns false if the path has been reached. */
static bool descend(struct path_descent *d)
{
	size_t len;
	const char *name =
		path_component(d->path.ptr, d->path.len, &d->at, &len);

	if (!name)
		return false;
	d->hash = XXH3_64bits_withSeed(name, len, d->hash);
	d->at += len;
	return true;
}

static struct order_place *place_of(struct list *link)
{
	return list_entry(link, struct order_place, link);
}

void order_close(struct order *o)
{
	assert(!o->queues.used);
	map_close(&o->queues);
}

/* ---- adding entries ---- */

/* An entry has only one place in a queue, even if both of its paths pass
 * through that directory. */
static struct order_place *take_place(struct order *o, struct order_entry *e,
				      uint64_t hash)
{
	struct order_queue *q = map_get(&o->queues, hash);
	struct order_place *place;

	if (!q) {
		q = mem_alloc(sizeof(*q));
		q->hash = hash;
		list_init(&q->all);
		list_init(&q->exact);
		map_put(&o->queues, hash, q);
	} else if (place_of(q->all.prev)->entry == e) {
		return place_of(q->all.prev);
	}
	place = &e->places[e->n_places++];
	place->entry = e;
	place->queue = q;
	list_push_back(&q->all, &place->link);
	list_init(&place->exact_link);
	return place;
}

void order_add(struct order *o, struct order_entry *e, uint32_t mount,
	       const schema_bytes *paths, unsigned n_paths)
{
	struct order_place *place;
	struct path_descent d;
	unsigned i, max_places = n_paths;

	for (i = 0; i < n_paths; i++)
		for (d = descent_begin(mount, paths[i]); descend(&d);)
			max_places++;
	*e = (struct order_entry){ .places = mem_array(max_places,
						       sizeof(*place)),
				   .number = ++o->added };
	for (i = 0; i < n_paths; i++) {
		d = descent_begin(mount, paths[i]);
		do
			place = take_place(o, e, d.hash);
		while (descend(&d));
		place->exact = true;
		if (!i)
			e->n_first = e->n_places;
	}
	for (i = 0; i < e->n_places; i++) {
		place = &e->places[i];
		place->blocked =
			place->exact ? place->queue->all.next != &place->link
				     : !list_empty(&place->queue->exact);
		e->blocked += place->blocked;
		if (place->exact)
			list_push_back(&place->queue->exact,
				       &place->exact_link);
	}
}

/* ---- removing entries ---- */

static void unblock(struct order_place *place, order_fn freed, void *owner)
{
	if (!place->blocked)
		return;
	place->blocked = false;
	if (--place->entry->blocked == 0 && freed)
		freed(owner, place->entry);
}

static void leave_place(struct order *o, struct order_place *place,
			order_fn freed, void *owner)
{
	struct order_queue *q = place->queue;
	const bool first_exact = q->exact.next == &place->exact_link;
	struct list *l = place->link.next;

	list_remove(&place->link);
	list_remove(&place->exact_link);
	if (list_empty(&q->all)) {
		map_remove(&o->queues, q->hash);
		free(q);
		return;
	}
	for (; first_exact && l != &q->all && !place_of(l)->exact; l = l->next)
		unblock(place_of(l), freed, owner);
	unblock(place_of(q->all.next), freed, owner);
}

void order_remove(struct order *o, struct order_entry *e, order_fn freed,
		  void *owner)
{
	unsigned i;

	for (i = 0; i < e->n_places; i++)
		leave_place(o, &e->places[i], freed, owner);
	free(e->places);
	*e = (struct order_entry){ 0 };
}

/* ---- queries ---- */

bool order_blocks_others(const struct order_entry *e)
{
	const struct order_place *place;
	unsigned i;

	for (i = 0; i < e->n_places; i++) {
		place = &e->places[i];
		if (place->exact ? place->link.next != &place->queue->all
				 : !list_empty(&place->queue->exact))
			return true;
	}
	return false;
}

static struct order_place *exact_place_of(struct list *link)
{
	return list_entry(link, struct order_place, exact_link);
}

/* Returns the last link of `exact` before the place, or the head of that list.
 * Either list may be long, so it searches both at the same pace. */
static struct list *exact_before(const struct order_place *place)
{
	struct order_queue *q = place->queue;
	struct list *near = place->link.prev, *far = q->exact.prev;

	for (; near != &q->all; near = near->prev, far = far->prev) {
		if (place_of(near)->exact)
			return &place_of(near)->exact_link;
		if (far == &q->exact ||
		    exact_place_of(far)->entry->number < place->entry->number)
			return far;
	}
	return &q->exact;
}

/* An entry at the queue's own path waits for all earlier ones, so the search
 * ends at the nearest such entry. */
static void each_blocker_at(const struct order_place *place, order_fn each,
			    void *owner)
{
	if (!place->exact) {
		each(owner, exact_place_of(exact_before(place))->entry);
		return;
	}
	for (struct list *l = place->link.prev; l != &place->queue->all;
	     l = l->prev) {
		each(owner, place_of(l)->entry);
		if (place_of(l)->exact)
			return;
	}
}

void order_walk(const struct order_entry *e, enum order_direction to,
		order_walk_fn each, void *owner)
{
	for (unsigned i = 0; i < e->n_first; i++) {
		struct order_place *place = &e->places[i];
		struct list *end = place->exact ? &place->queue->all
						: &place->queue->exact;
		struct list *l =
			place->exact ? &place->link : exact_before(place);

		if (!place->exact && to == ORDER_EARLIER)
			l = l->next;
		do
			l = to == ORDER_EARLIER ? l->prev : l->next;
		while (l != end &&
		       each(owner,
			    (place->exact ? place_of(l) : exact_place_of(l))
				    ->entry));
	}
}

void order_each_blocker(const struct order_entry *e, order_fn each, void *owner)
{
	unsigned i;

	for (i = 0; i < e->n_places; i++)
		if (e->places[i].blocked)
			each_blocker_at(&e->places[i], each, owner);
}

struct order_entry *order_first_blocker(const struct order_entry *e)
{
	for (unsigned i = 0; e->blocked && i < e->n_places; i++) {
		const struct order_place *place = &e->places[i];

		if (!place->blocked)
			continue;
		place = place->exact ? place_of(place->queue->all.next)
				     : exact_place_of(place->queue->exact.next);
		assert(place->entry->number < e->number);
		return place->entry;
	}
	return NULL;
}

bool order_has_below(const struct order *o, uint32_t mount, schema_bytes path)
{
	struct path_descent d = descent_begin(mount, path);

	while (descend(&d))
		continue;
	return map_get(&o->queues, d.hash) != NULL;
}

static bool queue_visit(const struct order *o, struct order_queue *q,
			bool exact, uint64_t key)
{
	if (key && q->seen[exact].search == o->search &&
	    q->seen[exact].key <= key)
		return false;
	if (key) {
		q->seen[exact].search = o->search;
		q->seen[exact].key = key;
	}
	return true;
}

void order_each_once(const struct order *o, uint64_t key, uint32_t mount,
		     schema_bytes path, order_fn each, void *owner)
{
	struct path_descent d = descent_begin(mount, path);
	struct order_queue *q;
	struct list *l;

	while ((q = map_get(&o->queues, d.hash)) && descend(&d))
		if (queue_visit(o, q, true, key))
			for (l = q->exact.next; l != &q->exact; l = l->next)
				each(owner, exact_place_of(l)->entry);
	if (q && queue_visit(o, q, false, key))
		for (l = q->all.next; l != &q->all; l = l->next)
			each(owner, place_of(l)->entry);
}

void order_each(const struct order *o, uint32_t mount, schema_bytes path,
		order_fn each, void *owner)
{
	order_each_once(o, 0, mount, path, each, owner);
}
