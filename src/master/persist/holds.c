/*
 * Holds small files and moves until the earlier changes of their tree are
 * stored (holds.h).
 *
 * A held operation sleeps on one of those changes, and is examined again when
 * that ends, or by a periodic sweep.  It *pins* the earlier uploads: they
 * continue even if the job removes their files.  So the stored checkpoint
 * advances when saving outpaces uploading.
 *
 * An earlier change may get a later operation that overlaps the held one, which
 * must then run first (order.h).  The held operation gives way.
 */

#include "master/persist/holds.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"

enum {
	SWEEP_MS = 250,
	VISITS_PER_MS = 200, /* changes that delay the next sweep by 1 ms */
	VISITS_MAX = 50000,  /* per loop iteration */
	/* A waiter sleeps on the last of so many changes, to be woken rarely.
	 */
	LOOK_AHEAD = 64,
	POINTER_BYTES = 256,
	/* A longer series pins nothing, which keeps `pinning` short. */
	PINNING_MAX = 256,
	CHAIN_MAX = 4096,
	OPS_MAX = 100000, /* beyond this, entries are claimed in their turn */
};

/* ---- waiters ---- */

void waiter_wake(struct holds *h, struct waiter *w)
{
	w->on = NULL;
	list_remove(&w->link);
	list_push_back(&h->woken, &w->link);
	persister_wake(h->p);
}

void waiter_attach(struct holds *h, struct waiter *w, struct pending_change *c)
{
	w->on = c;
	list_remove(&w->link);
	list_push_back(&c->waiters, &w->link);
	if (!c->op && c->state == CHANGE_CURRENT && h->claims.n < OPS_MAX)
		number_add(&h->claims, c->ino);
}

static const struct waiter *waiter_of(const struct scheduled_op *s)
{
	return s->hold.group ? &s->hold.group->waiter : &s->hold.waiter;
}

static void hold_clear(struct scheduled_op *s)
{
	struct op_hold *o = &s->hold;

	stranded_set(s, 0);
	s->storage->held_removals -= o->group != NULL;
	list_remove(&o->link);
	list_remove(&o->waiter.link);
	pending_tree_put(s->p->holds, o->tree);
	pending_tree_put(s->p->holds, o->source);
	o->tree = o->source = NULL;
	o->waiter.on = NULL;
	o->group = NULL;
	o->held = false;
}

void hold_release(struct scheduled_op *s)
{
	assert(s->hold.held);
	hold_clear(s);
	op_unblock(s);
}

void hold_abandon(struct scheduled_op *s)
{
	assert(s->kind == PERSIST_OP_PUT);
	s->hold.abandons = true;
	if (s->hold.held)
		hold_release(s);
}

void op_skip(struct scheduled_op *s, uint32_t result)
{
	assert(s->state == PERSIST_BLOCKED);
	hold_clear(s);
	op_ended(s, &(struct persist_op_end){ .result = result }, s->clear_ms);
}

/* ---- chains of waits ---- */

struct scheduled_op *hold_blocker(const struct scheduled_op *s)
{
	struct order_entry *e = order_first_blocker(&s->order);

	return e ? container_of(e, struct scheduled_op, order) : NULL;
}

/* An entry cannot be claimed while its previous version has an operation. */
static struct scheduled_op *op_of(const struct persister *p,
				  const struct pending_change *c)
{
	return !c ? NULL : c->op ? c->op : map_get(&p->by_ino, c->ino);
}

/* Returns one operation that must end before `s` can start, or NULL. */
static struct scheduled_op *next_in_chain(const struct scheduled_op *s)
{
	return s->order.blocked ? hold_blocker(s)
				: op_of(s->p, waiter_of(s)->on);
}

struct scheduled_op *holds_find_cycle(struct holds *h, const struct waiter *w,
				      const struct pending_change *c)
{
	struct scheduled_op *s = op_of(h->p, c), *removal = NULL;
	const struct scheduled_op *seen = NULL;
	bool overlaps = !c->op, any_overlap = false;

	for (unsigned i = 0; s && s != seen; i++, h->visits++) {
		/* Brent's method ends the walk in a cycle of others. */
		if (!(i & (i - 1)))
			seen = s;
		any_overlap |= overlaps;
		if (s->kind != PERSIST_OP_DELETE || !overlaps)
			removal = NULL;
		else if (!removal)
			removal = s;
		if (s->hold.held && waiter_of(s) == w)
			break;
		overlaps = s->order.blocked ||
			   (waiter_of(s)->on && !waiter_of(s)->on->op);
		s = next_in_chain(s);
	}
	if (!s || waiter_of(s) != w)
		return NULL;
	if (overlaps)
		return removal ? removal : s;
	/* Otherwise it is for another waiter in the cycle to give way. */
	return !any_overlap && c->at >= s->hold.change->at ? s : NULL;
}

struct scheduled_op *holds_cause(struct scheduled_op *s)
{
	for (unsigned i = 0; i < CHAIN_MAX && next_in_chain(s); i++)
		s = next_in_chain(s);
	return s;
}

bool holds_is_held(const struct scheduled_op *s)
{
	while (s && !s->hold.held)
		s = hold_blocker(s);
	return s != NULL;
}

/* ---- pins and claims ---- */

static bool pins(const struct holds *h, const struct op_hold *o,
		 const struct pending_change *c)
{
	const struct pending_change *by = o->change;
	struct inode_view v;

	if (by->at <= c->since || by->at >= c->gone_at || by == c ||
	    o->lost_at || o->abandons)
		return false;
	if (by->state == CHANGE_MOVE)
		return !namespace_get_ino(persister_tree(h->p), by->ino, &v);
	return !by->gone_at || by->finishes;
}

bool holds_need(struct holds *h, struct pending_change *c)
{
	assert(c->gone_at);
	if (!c->op || c->op->hold.abandons || stranded_stuck_at(h, c))
		return false;
	for (struct pending_tree *t = c->dir; t && !c->unlisted;
	     t = t->parent) {
		const struct removal_group *g = t->removals;

		if (g && !list_empty(&g->closed) && c->since < g->cut &&
		    g->cut < c->gone_at)
			return true;
		for (struct list *l = t->pinning.next; l != &t->pinning;
		     l = l->next)
			if (pins(h, list_entry(l, struct op_hold, link), c))
				return true;
	}
	return c->finishes;
}

bool holds_pin(const struct scheduled_op *s)
{
	return s->hold.change && s->hold.change->gone_at && !s->hold.abandons;
}

void holds_claim_before(struct holds *h, struct pending_tree *t, uint64_t at)
{
	for (struct change_list *l = t->lists; l < t->lists + LISTS; l++) {
		while (l->claimed->next != &l->places &&
		       change_at(l->claimed->next)->since < at &&
		       h->p->ops.used + h->claims.n < OPS_MAX) {
			l->claimed = l->claimed->next;
			if (!change_at(l->claimed)->op)
				number_add(&h->claims,
					   change_at(l->claimed)->ino);
		}
	}
}

void holds_collect_claims(struct persister *p, struct persist_round *r)
{
	struct number_list *claims = &p->holds->claims;
	struct number_list *orphaned = &p->holds->orphaned;
	size_t room = (PERSIST_BATCH - r->n_claimed) / 2;
	struct backlog_view b;
	struct inode_view v;

	while (claims->n && room) {
		const uint64_t ino = claims->at[--claims->n];

		if (backlog_get(persister_tree(p), ino, &b) &&
		    b.backlog == BACKLOG_QUEUED &&
		    !namespace_get_ino(persister_tree(p), ino, &v) &&
		    !claims_entry_is_lost(p, &v)) {
			r->claimed[r->n_claimed++] = ino;
			room--;
		}
	}
	while (orphaned->n && r->n_orphaned < PERSIST_BATCH)
		r->orphaned[r->n_orphaned++] = orphaned->at[--orphaned->n];
}

/* ---- small files and moves ---- */

/* Whether `a` was rewritten after `b`, but `b` may refer to its first version.
 * Each then precedes the other, and the smaller one is taken for the pointer.
 */
static bool keeps_its_turn(const struct pending_change *a,
			   const struct pending_change *b)
{
	return a->class == CLASS_LARGE || b->at < a->leads_until ||
	       (a->since < b->since && a->length > b->length &&
		a->length > POINTER_BYTES);
}

/* Saves the search for a cycle in the common case. */
static bool may_cycle(const struct pending_change *c,
		      const struct pending_change *other)
{
	return other->at >= c->at || c->gone_at || c->op->order.blocked ||
	       order_blocks_others(&c->op->order);
}

static bool must_wait(struct holds *h, const struct pending_change *c,
		      const struct pending_change *other)
{
	if (other == c ||
	    (other->state == CHANGE_MOVE && other->op->number > c->op->number))
		return false;
	if (other->at >= c->at
		    ? !keeps_its_turn(other, c)
		    : other->class != CLASS_LARGE && c->since < other->at &&
			      pending_scope(other->dir) ==
				      pending_scope(c->dir) &&
			      keeps_its_turn(c, other))
		return false;
	if (!may_cycle(c, other) ||
	    !holds_find_cycle(h, &c->op->hold.waiter, other))
		return true;
	/* A put gives way by being claimed again, behind the other one. */
	if (c->op->hold.may_requeue && order_blocks_others(&c->op->order) &&
	    other->at < c->at)
		c->op->hold.abandons = true;
	return false;
}

/* Returns a change of the list that `c` waits for, preferably a stuck one. */
static struct pending_change *find_obstacle(struct holds *h,
					    const struct pending_change *c,
					    struct change_list *l)
{
	struct pending_change *found = NULL, *other;
	struct list *at;
	unsigned n = 0;

	if (l->stuck_sweep != h->sweeps) {
		l->stuck_sweep = h->sweeps;
		l->stuck_end = &l->places;
		l->stuck_at = 0;
	}
	for (at = c->at > l->stuck_at ? l->stuck_end->next : l->places.next;
	     at != &l->places && (other = change_at(at))->since < c->at &&
	     n < LOOK_AHEAD;
	     at = at->next, h->visits++) {
		const uint64_t stuck_at = stranded_stuck_at(h, other);

		if (stuck_at && at->prev == l->stuck_end) {
			l->stuck_end = at;
			if (l->stuck_at < stuck_at)
				l->stuck_at = stuck_at;
		}
		if ((stuck_at && stuck_at < c->at) || !must_wait(h, c, other))
			continue;
		if (stuck_at)
			return other;
		if (c->op->awaited && other->op)
			op_await(other->op, c->op->urgent);
		found = other;
		n++;
	}
	return found;
}

/* Returns a lost file that may be the successor of one that `o` waited for. */
static struct pending_change *find_lost_successor(struct holds *h,
						  const struct op_hold *o)
{
	struct pending_change *c;

	for (unsigned i = 0; i < LISTS; i++) {
		struct list *head = &o->tree->lists[i].places;

		for (struct list *l = head->next;
		     l != head &&
		     (c = change_at(l))->since < o->successors_before;
		     l = l->next, h->visits++)
			if (stranded_lost_at(h, c) > o->change->at)
				return c;
	}
	return NULL;
}

/* Whether this list of the tree has the other files of the change's series. */
static bool has_series(const struct pending_change *c,
		       const struct pending_tree *t, unsigned list)
{
	return t != c->op->hold.tree || list == pending_list_of(c, t);
}

static void hold_examine(struct holds *h, struct scheduled_op *s)
{
	struct op_hold *o = &s->hold;
	struct pending_change *c = o->change, *other;
	struct pending_tree *const trees[] = { o->tree, o->source };
	const bool series = pending_is_series(h, c);

	assert(o->held && s->state == PERSIST_BLOCKED);
	if (o->abandons) {
		pending_drop(h, c);
		return;
	}
	if (s->kind == PERSIST_OP_PUT && stranded_lost_at(h, c)) {
		hold_abandon(s);
		return;
	}
	if (o->orphaned && o->lost_at == c->at + 1)
		return; /* only an earlier leader knew the lost file */
	if (series && *(uint64_t *)map_get(&h->shapes, c->shape) > PINNING_MAX)
		list_remove(&o->link);
	other = find_lost_successor(h, o);
	for (unsigned i = 0; i < ARRAY_SIZE(trees) && trees[i]; i++) {
		struct change_list *l = trees[i]->lists;

		if (!list_empty(&o->link))
			holds_claim_before(h, trees[i], c->at);
		for (unsigned k = 0; k < LISTS && !other; k++)
			if (!series || !has_series(c, trees[i], k))
				other = find_obstacle(h, c, &l[k]);
	}
	if (!other || o->abandons) {
		hold_release(s);
		return;
	}
	waiter_attach(h, &o->waiter, other);
	stranded_set(s, stranded_stuck_at(h, other));
	o->waiter.lost_ino = stranded_origin(other);
	if (other->state == CHANGE_TOMBSTONE)
		stranded_orphan(s);
}

/* ---- operations ---- */

static void note_removal(void *found, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);

	*(bool *)found |= s->kind == PERSIST_OP_DELETE ||
			  s->kind == PERSIST_OP_DELETE_TREE;
}

static void let_finish(void *owner ATTR_UNUSED, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);

	if (s->hold.change)
		s->hold.change->finishes = true;
}

/* After `rm -r a; mv tmp a`, no later upload can precede the removal.  So those
 * below `tmp` are the only ones that can replace the checkpoint. */
static void pin_replacement(struct persister *p,
			    const struct persist_op_view *move)
{
	bool replaces = false;

	order_each(&p->order, move->mount, move->to, note_removal, &replaces);
	if (replaces)
		order_each(&p->order, move->mount, move->path, let_finish,
			   NULL);
}

void holds_add(struct scheduled_op *s, const struct persist_op_view *v,
	       bool inherited)
{
	struct holds *h = s->p->holds;
	struct op_hold *o = &s->hold;

	list_init(&o->link);
	list_init(&o->waiter.link);
	o->may_requeue = v->kind == PERSIST_OP_PUT && !v->to.len;
	o->orphaned = v->orphaned;
	if (v->kind == PERSIST_OP_DELETE || v->kind == PERSIST_OP_DELETE_TREE)
		removals_add(h, s, v);
	else if (v->kind == PERSIST_OP_PUT || v->kind == PERSIST_OP_MOVE)
		pending_add_op(h, s, v, inherited);
	if (!o->change || o->change->class == CLASS_LARGE)
		return;
	o->held = true;
	o->tree = pending_scope(o->change->dir);
	o->tree->refs++;
	list_push_back(&o->tree->pinning, &o->link);
	if (v->kind == PERSIST_OP_MOVE) {
		o->source = pending_tree_above(h, v->mount, v->path);
		pin_replacement(s->p, v);
	}
	if (v->orphaned)
		stranded_set(s, o->change->at + 1);
	waiter_wake(h, &o->waiter);
}

void holds_remove(struct scheduled_op *s)
{
	hold_clear(s);
	if (!s->p->stopped)
		pending_end_op(s->p->holds, s);
	else if (s->hold.change)
		pending_free(s->p->holds, s->hold.change);
}

void holds_await(struct scheduled_op *s)
{
	struct removal_group *g = s->hold.group;

	if (g)
		g->awaited = true;
	if (s->hold.held)
		waiter_wake(s->p->holds, g ? &g->waiter : &s->hold.waiter);
}

/* ---- the sweep ---- */

static void sweep_change(struct holds *h, struct pending_change *c)
{
	if (c->state == CHANGE_TOMBSTONE) {
		if (!h->n_stranded && pending_next_position(h) - c->gone_at >
					      POSITION(2 * CLAIM_LATEST_MS))
			pending_free(h, c);
		return;
	}
	if (c->gone_at && !holds_need(h, c)) {
		pending_drop(h, c);
		return;
	}
	if (c->state == CHANGE_CURRENT)
		c = pending_update(h, c->ino);
	if (!c || !c->op)
		return;
	stranded_make_way(c);
	if (c->op->hold.held)
		hold_examine(h, c->op);
}

/* Waiters are examined in place, so that the chains of waits stay visible. */
static void sweep(struct holds *h)
{
	struct list *link;

	h->sweeps++;
	h->visits = 0;
	stranded_note_workers(h);
	for (uint64_t i = 0;
	     i < h->n_changes && i < WALK_SLICE && h->visits < VISITS_MAX;
	     i++) {
		link = list_pop_front(&h->changes);
		list_push_back(&h->changes, link);
		sweep_change(h, list_entry(link, struct pending_change, link));
	}
	for (struct list *next, *l = h->groups.next; l != &h->groups;
	     l = next) {
		next = l->next;
		removals_examine(h, list_entry(l, struct removal_group, link));
	}
	h->next_sweep_ms =
		persister_now_ms(h->p) + SWEEP_MS + h->visits / VISITS_PER_MS;
}

void holds_update(struct persister *p)
{
	struct holds *h = p->holds;
	struct list *link;

	if (!h->indexed)
		pending_inherit(h);
	h->visits = 0;
	while (h->indexed && h->visits++ < VISITS_MAX &&
	       (link = list_pop_front(&h->woken))) {
		struct waiter *w = list_entry(link, struct waiter, link);

		if (w->is_group)
			removals_examine(
				h,
				container_of(w, struct removal_group, waiter));
		else
			hold_examine(h, container_of(w, struct scheduled_op,
						     hold.waiter));
	}
	if (!h->indexed || !list_empty(&h->woken))
		persister_wake(p);
	else if (persister_now_ms(p) >= h->next_sweep_ms)
		sweep(h);
	if (h->n_changes || !list_empty(&h->groups))
		persister_wake_at(p, h->next_sweep_ms);
}

/* ---- lifecycle ---- */

void holds_init(struct persister *p)
{
	struct holds *h = p->holds = mem_alloc(sizeof(*h));

	h->p = p;
	h->sweeps = 1;
	h->began_ms = persister_now_ms(p);
	h->began_at = h->position = POSITION(persister_wall_ms(p) + 1);
	list_init(&h->changes);
	list_init(&h->groups);
	list_init(&h->woken);
}

void holds_close(struct persister *p)
{
	struct holds *h = p->holds;
	struct map_slot *slot;
	struct list *l;
	size_t at = 0;

	while ((l = list_pop_front(&h->groups)))
		removals_free(h, list_entry(l, struct removal_group, link));
	while ((l = list_pop_front(&h->changes)))
		pending_free(h, list_entry(l, struct pending_change, link));
	assert(!h->trees.used && !h->shapes.used && !h->n_stranded);
	while ((slot = map_next(&h->lost_workers, &at)))
		free(slot->value);
	map_close(&h->lost_workers);
	map_close(&h->trees);
	map_close(&h->by_entry);
	map_close(&h->by_name);
	map_close(&h->former);
	map_close(&h->shapes);
	free(h->explanation);
	free(h->claims.at);
	free(h->orphaned.at);
	free(h);
}
