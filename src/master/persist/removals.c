/*
 * Holds removals until the earlier changes of their tree are stored (holds.h).
 *
 * The removals of a tree form groups, like the transaction groups of ZFS.  The
 * closed group waits for the changes before its *cut*, and pins their uploads.
 * Later removals collect in the open group, which pins nothing.  So checkpoints
 * that come and go meanwhile are skipped, and the next cut lies behind them.
 *
 * Removals pass to the parent's group when their directory is emptied.  The
 * first unlink of `rm -r` cannot know that, so it also waits a limited time for
 * uploads outside its tree.
 */

#include <assert.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/persist/holds.h"

enum {
	QUIET_MS = 2000,        /* for uploads anywhere in the mount */
	NEARBY_MS = 20000,      /* for one below the parent, without progress */
	NEARBY_MAX_MS = 600000, /* and with it */
	EMPTY_DIRS_MAX = 256,
};

static struct scheduled_op *member_at(struct list *link)
{
	return list_entry(link, struct scheduled_op, hold.link);
}

static struct pending_tree *root_of(struct pending_tree *t)
{
	while (t->parent)
		t = t->parent;
	return t;
}

/* ---- joining a group ---- */

static struct removal_group *group_of(struct holds *h, struct pending_tree *t)
{
	struct removal_group *g = t->removals;

	if (g)
		return g;
	g = t->removals = mem_alloc(sizeof(*g));
	g->tree = t;
	t->refs++;
	g->waiter.is_group = true;
	list_init(&g->waiter.link);
	list_init(&g->closed);
	list_init(&g->open);
	list_init(&g->stranded);
	list_push_back(&h->groups, &g->link);
	return g;
}

void removals_free(struct holds *h, struct removal_group *g)
{
	assert(list_empty(&g->closed) && list_empty(&g->open) &&
	       list_empty(&g->stranded));
	list_remove(&g->link);
	list_remove(&g->waiter.link);
	g->tree->removals = NULL;
	pending_tree_put(h, g->tree);
	free(g);
}

static void member_move(struct scheduled_op *s, struct list *to)
{
	list_remove(&s->hold.link);
	list_push_back(to, &s->hold.link);
}

static void member_strand(struct scheduled_op *s, uint64_t lost_at)
{
	struct removal_group *g = s->hold.group;

	if (g->stranded_to < g->cut)
		g->stranded_to = g->cut;
	member_move(s, &g->stranded);
	stranded_set(s, lost_at);
}

static void member_close(struct scheduled_op *s)
{
	struct removal_group *g = s->hold.group;

	if (list_empty(&g->closed)) {
		g->closed_ms = persister_now_ms(s->p);
		g->cut = g->tree->vanished_at;
		g->awaited = false;
	}
	if (g->cut < s->hold.at)
		g->cut = s->hold.at;
	g->awaited |= s->awaited;
	member_move(s, &g->closed);
	stranded_set(s, 0);
}

static void group_close(struct list *members)
{
	while (!list_empty(members))
		member_close(member_at(members->next));
}

static void group_join(struct holds *h, struct pending_tree *t,
		       struct scheduled_op *s)
{
	struct removal_group *g = s->hold.group = group_of(h, t);

	g->joined_ms = persister_now_ms(h->p);
	stranded_set(s, 0);
	if (s->hold.orphaned && s->hold.at == h->began_at + 1) {
		g->inherited_loss = true;
		member_strand(s, h->began_at);
	} else if (list_empty(&g->closed) || s->hold.at <= g->cut ||
		   t->added_at < g->cut) {
		member_close(s);
	} else {
		member_move(s, &g->open);
	}
	/* A rename may follow that puts these files in the way. */
	holds_claim_before(h, t, s->hold.at);
	waiter_wake(h, &g->waiter);
}

void removals_add(struct holds *h, struct scheduled_op *s,
		  const struct persist_op_view *v)
{
	/* With `to`, this is the second half of a rename. */
	struct pending_tree *t =
		pending_tree_above(h, v->mount, v->to.len ? v->to : v->path);

	s->hold.at = v->orphaned ? h->began_at + 1 : pending_next_position(h);
	if (!h->indexed || pending_before(root_of(t), s->hold.at)) {
		s->hold.held = true;
		s->storage->held_removals++;
		group_join(h, pending_scope(t), s);
	}
	pending_tree_put(h, t);
}

/* ---- widening ---- */

static bool has_files(const struct namespace *ns, uint64_t dir, unsigned *left)
{
	struct inode_view v = { 0 };

	while (*left && !namespace_next(ns, dir, v.id, &v)) {
		--*left;
		if (!S_ISDIR(v.mode) || v.is_mount_point || !v.complete_ms ||
		    has_files(ns, v.id, left))
			return true;
	}
	return false;
}

/* Returns true if the removals have passed to the parent's group.  A lost file
 * no longer holds them once the directory that contained both is removed. */
static bool group_widen(struct holds *h, struct removal_group *g)
{
	const struct namespace *ns = persister_tree(h->p);
	struct list *const lists[] = { &g->stranded, &g->closed, &g->open };
	unsigned left = EMPTY_DIRS_MAX;
	struct inode_view v;
	const bool removed = namespace_get_ino(ns, g->tree->ino, &v);
	const bool renews = removed && (g->inherited_loss ||
					pending_before(g->tree, UINT64_MAX));

	if (!g->tree->parent || (!removed && (!list_empty(&g->stranded) ||
					      has_files(ns, v.id, &left))))
		return false;
	for (unsigned i = 0; i < ARRAY_SIZE(lists); i++) {
		while (!list_empty(lists[i])) {
			struct scheduled_op *s = member_at(lists[i]->next);

			if (renews)
				s->hold.at = pending_next_position(h);
			group_join(h, pending_scope(g->tree->parent), s);
		}
	}
	return true;
}

/* ---- waiting ---- */

/* The changes of a tree from before a cut. */
struct cut_survey {
	struct pending_change *obstacle; /* one that can still be stored */
	struct number_list in_the_way;   /* removals that block others */
	/* A loss at `lost_at` holds the removals before `holds_before`. */
	uint64_t lost_at, holds_before;
	bool has_tombstone;
	bool unreplaced; /* a stuck file still exists, or has no successor */
};

/* A removal after a loss proceeds if the job has saved again since, which a
 * file of about the lost one's size shows. */
static void survey_stuck(struct cut_survey *s, const struct pending_tree *t,
			 const struct pending_change *c, uint64_t stuck_at)
{
	const bool removed = c->state == CHANGE_TOMBSTONE;
	const bool saved =
		t->committed_at[pending_size_class(c->length / 2)] > stuck_at;
	const uint64_t before = saved     ? stuck_at
				: removed ? c->gone_at
					  : UINT64_MAX;

	if (s->holds_before < before)
		s->holds_before = before;
	if (s->lost_at < stuck_at)
		s->lost_at = stuck_at;
	s->has_tombstone |= removed;
	s->unreplaced |= !removed || !saved;
}

static struct cut_survey survey_cut(struct holds *h, struct removal_group *g,
				    uint64_t cut)
{
	struct cut_survey s = { 0 };
	struct pending_change *c;
	struct scheduled_op *op;

	for (unsigned i = 0; i < LISTS; i++) {
		struct list *head = &g->tree->lists[i].places;

		for (struct list *l = head->next;
		     l != head && (c = change_at(l))->since < cut;
		     l = l->next, h->visits++) {
			const uint64_t stuck_at = stranded_stuck_at(h, c);

			if (stuck_at) {
				g->waiter.lost_ino = stranded_origin(c);
				survey_stuck(&s, g->tree, c, stuck_at);
			} else if ((op = holds_find_cycle(h, &g->waiter, c))) {
				number_add(&s.in_the_way, op->number);
			} else {
				s.obstacle = c;
				break;
			}
		}
	}
	return s;
}

static bool waits_nearby(const struct holds *h, const struct removal_group *g)
{
	const uint64_t now_ms = persister_now_ms(h->p);
	const struct pending_change *c;

	if (g->awaited || !g->tree->parent ||
	    now_ms >= g->closed_ms + NEARBY_MAX_MS)
		return false;
	c = pending_before(g->tree->parent, g->cut);
	if (now_ms >= g->closed_ms + NEARBY_MS)
		return c && c->op && c->op->state == PERSIST_RUNNING &&
		       now_ms < c->op->progress_ms + NEARBY_MS;
	return (c && !c->lost_at && !pending_before(g->tree, g->cut)) ||
	       (now_ms < g->joined_ms + QUIET_MS &&
		pending_before(root_of(g->tree), g->cut));
}

/* Lets the stranded removals wait again if their files are back. */
static void group_check_stranded(struct holds *h, struct removal_group *g)
{
	struct cut_survey s;

	if (list_empty(&g->stranded))
		g->inherited_loss = false;
	if (list_empty(&g->stranded) || g->inherited_loss)
		return;
	s = survey_cut(h, g, g->stranded_to);
	free(s.in_the_way.at);
	if (!s.lost_at)
		group_close(&g->stranded);
	for (struct list *l = g->stranded.prev;
	     s.has_tombstone && l != &g->stranded &&
	     !member_at(l)->hold.orphaned;
	     l = l->prev)
		stranded_orphan(member_at(l));
}

/* A removal that is in the way of an earlier upload runs before the others. */
static void give_way(struct scheduled_op *s)
{
	if (s->hold.lost_at)
		return;
	if (s->hold.at <= s->hold.group->cut && s->hold.group->gives_way)
		hold_release(s);
}

static void group_give_way(struct holds *h, struct removal_group *g,
			   const struct number_list *ops)
{
	const uint64_t held = member_at(g->closed.next)->storage->held_removals;
	struct scheduled_op *s = NULL;

	g->gives_way = true;
	for (size_t i = 0; i < ops->n; i++) {
		if (s && s->number == ops->at[i])
			continue;
		s = map_get(&h->p->ops, ops->at[i]);
		removals_each_below(s, give_way);
		/* The removals of a chain of renames overlap only in pairs. */
		for (struct scheduled_op *b = s;
		     b && b->kind == PERSIST_OP_DELETE; b = hold_blocker(b))
			if (b->hold.group)
				give_way(b);
	}
	g->gives_way = false;
	if (s && s->storage->held_removals == held)
		group_close(&g->open);
}

static void release_all(struct list *members)
{
	while (!list_empty(members))
		hold_release(member_at(members->next));
}

/* Returns true if the closed group is empty afterwards. */
static bool group_advance(struct holds *h, struct removal_group *g)
{
	struct cut_survey s = survey_cut(h, g, g->cut);

	holds_claim_before(h, g->tree, g->cut);
	for (struct list *next, *l = g->closed.next;
	     s.lost_at && l != &g->closed; l = next) {
		next = l->next;
		if (member_at(l)->hold.at < s.holds_before)
			member_strand(member_at(l), s.lost_at);
	}
	if (list_empty(&g->closed)) {
		/* All are stranded. */
	} else if (s.obstacle) {
		waiter_attach(h, &g->waiter, s.obstacle);
		if (g->awaited && s.obstacle->op)
			op_await(s.obstacle->op, false);
	} else if (s.in_the_way.n) {
		group_give_way(h, g, &s.in_the_way);
	} else if (!waits_nearby(h, g)) {
		/* The job's rotation has replaced the lost files. */
		if (!s.unreplaced && !g->inherited_loss &&
		    g->cut >= g->stranded_to)
			release_all(&g->stranded);
		release_all(&g->closed);
	}
	free(s.in_the_way.at);
	return list_empty(&g->closed);
}

void removals_examine(struct holds *h, struct removal_group *g)
{
	list_remove(&g->waiter.link);
	g->waiter.on = NULL;
	if (!group_widen(h, g)) {
		group_check_stranded(h, g);
		do {
			if (list_empty(&g->closed))
				group_close(&g->open);
		} while (!list_empty(&g->closed) && group_advance(h, g));
	}
	if (list_empty(&g->closed) && list_empty(&g->stranded))
		removals_free(h, g);
}

/* ---- releasing by path ---- */

struct removal_visit {
	uint64_t last;
	void (*each)(struct scheduled_op *s);
};

static void visit_removal(void *owner, struct order_entry *e)
{
	struct scheduled_op *s = container_of(e, struct scheduled_op, order);
	const struct removal_visit *visit = owner;

	if (s->hold.group && s->number <= visit->last)
		visit->each(s);
}

void removals_each_below(struct scheduled_op *s,
			 void (*each)(struct scheduled_op *s))
{
	struct removal_visit visit = { s->number, each };
	struct persist_op_view v;

	if (!persist_ops_get(persister_tree(s->p), s->number, &v)) {
		/* The namespace has ended it, since there was nothing to
		 * remove.  It blocks others until op_start() notices that. */
		holds_release_removal(s);
		return;
	}
	order_each(&s->p->order, v.mount, v.path, visit_removal, &visit);
	if (v.to.len)
		order_each(&s->p->order, v.mount, v.to, visit_removal, &visit);
}

void holds_release_removal(struct scheduled_op *s)
{
	if (s->hold.group)
		hold_release(s);
}
