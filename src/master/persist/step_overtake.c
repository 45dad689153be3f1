/*
 * Lets the operations of a step overtake its removals (steps.h), which must
 * come last although the job has made them first.
 *
 * If a job removes a name and writes it again, the put overtakes the delete,
 * and makes it needless.  The move of a file to that name may also run first,
 * if the step deletes the name again afterwards.  Such a removal is *deferred*:
 * it goes to the end of the order (order.h).  A recursive removal cannot be
 * deferred, but it spares the files that the step's puts will replace.
 */

#include <stdlib.h>

#include "core/namespace/conditions/conflicts.h"
#include "master/persist/steps.h"

enum { SPARED_BYTES = 256 << 10 }; /* of the paths in one request */

static bool path_equals(schema_bytes a, schema_bytes b)
{
	return a.len == b.len && is_at_or_below(a, b);
}

struct deferral {
	struct scheduled_op *removal;
	struct persist_op_view view;
	uint64_t last_removal; /* the step's last delete of this path */
	bool is_possible;
};

static void deferral_find_last(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct deferral *d = owner;
	struct persist_op_view v;

	if (op->kind == PERSIST_OP_DELETE && op->number > d->last_removal &&
	    op->hold.change &&
	    op->hold.change->step == d->removal->hold.change->step &&
	    !op->journal_only && !op->checks_version && op_view(op, &v) &&
	    !v.guarded && !v.to.len && path_equals(v.path, d->view.path))
		d->last_removal = op->number;
}

/* Whether the move brings a file to the name that the step removes again. */
static bool move_is_transient(const struct scheduled_op *move,
			      const struct persist_op_view *v,
			      const struct deferral *d)
{
	struct persist_op_condition condition;
	uint64_t tag;

	return move->number < d->last_removal && !S_ISDIR(v->mode) &&
	       !S_ISDIR(d->view.mode) && !v->guarded &&
	       path_equals(v->to, d->view.path) &&
	       !persist_ops_condition(persister_tree(move->p), v, &condition,
				      &tag);
}

/* Whether the result is the same if `later` runs before the removal. */
static bool may_overtake(const struct scheduled_op *later,
			 const struct deferral *d)
{
	struct persist_op_view v;
	bool is_above, is_below;

	if (later->hold.abandons || later->has_end || !op_view(later, &v))
		return true;
	is_above = is_at_or_below(d->view.path, v.path);
	is_below = is_at_or_below(v.path, d->view.path);
	if (v.kind == PERSIST_OP_DELETE)
		return !is_above || is_below || later->hold.is_deferred;
	if (v.kind == PERSIST_OP_ATTRS)
		return !is_below;
	if (v.kind == PERSIST_OP_MOVE)
		return move_is_transient(later, &v, d);
	if (v.kind != PERSIST_OP_PUT || v.guarded)
		return false;
	if (is_above && is_below)
		return S_ISDIR(v.mode) == S_ISDIR(d->view.mode);
	return is_above ? S_ISDIR(v.mode) : !is_below || S_ISDIR(d->view.mode);
}

static void deferral_check(void *owner, struct order_entry *e)
{
	struct deferral *d = owner;

	if (d->is_possible && e->number > d->removal->order.number)
		d->is_possible = may_overtake(op_of_order(e), d);
}

/* The put now changes what the storage has in place. */
static void deferral_mark_put(void *owner, struct order_entry *e)
{
	const struct deferral *d = owner;
	struct scheduled_op *put = op_of_order(e);
	struct step_change *c = put->hold.change;
	struct step_node *dir;
	struct persist_op_view v;

	if (put->kind != PERSIST_OP_PUT || put->number < d->removal->number ||
	    !op_view(put, &v) || !is_at_or_below(v.path, d->view.path))
		return;
	put->hold.overtakes |= v.path.len == d->view.path.len;
	if (c && c->kind == KIND_FILE)
		c->destroys = c->step->destroys = true;
	if (put->hold.overtakes && (dir = node_of_dir(put->p->steps, v.id)))
		dir->is_new = false;
}

static bool op_try_to_defer(struct scheduled_op *op, const struct step *s)
{
	struct deferral d = { .removal = op, .is_possible = true };

	if (op->kind != PERSIST_OP_DELETE || !op->hold.held ||
	    (op->hold.change->step != s && !op_is_stranded(op)) ||
	    op->checks_version || !op_view(op, &d.view) || d.view.guarded)
		return false;
	order_each(&op->p->order, s->mount, d.view.path, deferral_find_last,
		   &d);
	order_each(&op->p->order, s->mount, d.view.path, deferral_check, &d);
	if (d.is_possible && !op->journal_only)
		order_each(&op->p->order, s->mount, d.view.path,
			   deferral_mark_put, &d);
	return d.is_possible;
}

struct emptying {
	const struct scheduled_op *removal;
	struct pointer_list *found;
};

static void collect_later_rmdir(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	const struct emptying *search = owner;

	if (op->kind == PERSIST_OP_DELETE && S_ISDIR(op->mode) &&
	    op->number > search->removal->number && op->hold.change &&
	    op->hold.change->step == search->removal->hold.change->step)
		op_collect(search->found, e);
}

/* A removal can only be deferred together with those of its directories. */
static void collect_rmdirs(const struct scheduled_op *op,
			   struct pointer_list *found)
{
	if (op->kind == PERSIST_OP_DELETE && op->hold.change)
		change_each_overlap(op->hold.change, collect_later_rmdir,
				    &(struct emptying){ op, found });
}

void step_defer_removals(struct step *s)
{
	struct pointer_list found = { 0 };
	struct scheduled_op *op;

	s->all->visits++;
	for (unsigned i = 0; i <= CHANGE_STAGING; i++)
		FOR_EACH_CHANGE (c, s, i)
			if (c->op && c->op->kind == PERSIST_OP_PUT)
				op_collect_blockers(c->op, &found);
	for (size_t i = 0; i < found.n; i++) {
		op_collect_blockers(found.at[i], &found);
		collect_rmdirs(found.at[i], &found);
	}
	ops_sort_by_order(&found);
	for (size_t i = found.n; i-- > 0;) {
		op = found.at[i];
		op->hold.is_deferred = op_try_to_defer(op, s);
	}
	for (size_t i = 0; i < found.n; i++) {
		op = found.at[i];
		if (op->hold.is_deferred)
			op_move_to_end(op);
		op->hold.is_deferred = false;
	}
	free(found.at);
}

struct overtaking {
	const struct scheduled_op *put;
	schema_bytes path;
};

static void end_if_overtaken(void *owner, struct order_entry *e)
{
	const struct overtaking *o = owner;
	struct scheduled_op *op = op_of_order(e);
	struct persist_op_view v;

	if (op->kind != PERSIST_OP_DELETE || op->number > o->put->number ||
	    op->state != PERSIST_BLOCKED || !op_view(op, &v) ||
	    !path_equals(v.path, o->path))
		return;
	op->clear_ms = 0; /* The put has waited as long. */
	op_skip(op, PERSIST_OP_DONE);
	op->hold.is_overtaken = true;
}

void steps_end_overtaken(const struct scheduled_op *put)
{
	struct persist_op_view v;

	if (put->hold.overtakes && op_view(put, &v) &&
	    (put->end.result == PERSIST_OP_DONE ||
	     put->end.result == PERSIST_OP_NOT_STORABLE ||
	     (put->end.result == PERSIST_OP_ABANDONED && put->end.version.len)))
		order_each(&put->p->order, v.mount, v.path, end_if_overtaken,
			   &(struct overtaking){ put, v.path });
}

struct sparing {
	const struct scheduled_op *removal;
	schema_bytes top;
	uint64_t first_move; /* the number of the first one after the removal */
	schema_bytes *paths;
	size_t n, bytes;
};

static void sparing_find_move(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct sparing *s = owner;

	if (op->kind == PERSIST_OP_MOVE && op->number > s->removal->number &&
	    op->number < s->first_move)
		s->first_move = op->number;
}

static void sparing_add(void *owner, struct order_entry *e)
{
	struct scheduled_op *op = op_of_order(e);
	const struct step_change *c = op->hold.change;
	struct persist_op_condition condition;
	struct sparing *s = owner;
	struct persist_op_view v;
	uint64_t tag;

	if (!c || c->kind != KIND_FILE || c->step->state != STEP_PUBLISHING ||
	    op->number > s->first_move || s->n + 1 == PERSIST_BATCH ||
	    s->bytes > SPARED_BYTES || !op_view(op, &v) || !S_ISREG(v.mode) ||
	    v.guarded || !is_at_or_below(v.path, s->top) ||
	    persist_ops_condition(persister_tree(op->p), &v, &condition, &tag))
		return;
	op->hold.overtakes = true;
	s->paths[s->n++] = v.path;
	s->bytes += v.path.len;
}

size_t steps_list_replaced(const struct scheduled_op *removal,
			   const struct persist_op_view *v, schema_bytes *paths)
{
	struct sparing s = { removal, v->path, UINT64_MAX, paths, 0, 0 };

	order_each(&removal->p->order, v->mount, v->path, sparing_find_move,
		   &s);
	order_each(&removal->p->order, v->mount, v->path, sparing_add, &s);
	return s.n;
}
