/*
 * Lets the operations of a step overtake its removals (steps.h), which must
 * come last although the job has made them first.
 *
 * If a job removes a name and writes it again, the put overtakes the delete,
 * and makes it needless.  The move of a file to that name may also run first,
 * if the step deletes the name again afterwards.  Such a removal is *deferred*:
 * it goes to the end of the order (order.h).
 *
 * Removals are examined latest first.  Each looks only as far as the next one
 * of its path, and shares that one's verdict on the rest.
 */

#include <stdlib.h>

#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/conditions/seen.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_order.h"

static bool path_equals(schema_bytes a, schema_bytes b)
{
	return a.len == b.len && is_at_or_below(a, b);
}

struct deferral {
	struct scheduled_op *removal;
	struct persist_op_view view;
	bool is_possible;
	bool is_refilled; /* by a move that no delete has followed yet */
};

/* Whether the operation is a plain delete of the same path in the same step. */
static bool op_removes_again(const struct scheduled_op *op,
			     const struct deferral *d)
{
	struct persist_op_view v;

	return op->kind == PERSIST_OP_DELETE && op->part->change &&
	       op->part->change->step == d->removal->part->change->step &&
	       op->journal_only == d->removal->journal_only &&
	       !op_checks_version(op) && op_view(op, &v) && !v.guarded &&
	       S_ISDIR(v.mode) == S_ISDIR(d->view.mode) &&
	       path_equals(v.path, d->view.path);
}

/* Whether the move brings a file to the name, and needs no free name. */
static bool move_refills(const struct scheduled_op *move,
			 const struct persist_op_view *v,
			 const struct deferral *d)
{
	struct persist_op_condition condition;
	uint64_t tag;

	return !S_ISDIR(v->mode) && !S_ISDIR(d->view.mode) && !v->guarded &&
	       path_equals(v->to, d->view.path) &&
	       !persist_ops_condition(persister_tree(move->p), v, &condition,
				      &tag);
}

/* Whether the result is the same if `later` runs before the removal. */
static bool may_overtake(const struct scheduled_op *later, struct deferral *d)
{
	struct persist_op_view v;
	bool is_above, is_below;

	if (op_is_abandoned(later) || op_result(later) || !op_view(later, &v))
		return true;
	is_above = is_at_or_below(d->view.path, v.path);
	is_below = is_at_or_below(v.path, d->view.path);
	if (v.kind == PERSIST_OP_DELETE)
		return !is_above || is_below ||
		       later->part->deferral == DEFERRAL_POSSIBLE;
	if (v.kind == PERSIST_OP_ATTRS)
		return !is_below;
	if (v.kind == PERSIST_OP_MOVE)
		return d->is_refilled = move_refills(later, &v, d);
	if (v.kind != PERSIST_OP_PUT || v.guarded)
		return false;
	if (is_above && is_below)
		return S_ISDIR(v.mode) == S_ISDIR(d->view.mode);
	return is_above ? S_ISDIR(v.mode) : !is_below || S_ISDIR(d->view.mode);
}

static bool deferral_check(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct deferral *d = owner;

	if (!op_removes_again(op, d))
		return d->is_possible = d->is_possible && may_overtake(op, d);
	d->is_refilled = false;
	d->is_possible &= op->part->deferral != DEFERRAL_IMPOSSIBLE;
	return op->part->deferral == DEFERRAL_UNKNOWN;
}

/* The put now changes what the storage has in place. */
static bool deferral_mark_put(void *owner, struct order_entry *e)
{
	const struct deferral *d = owner;
	struct scheduled_op *put = op_of_order(e);
	struct step_change *c = put->part->change;
	struct step_node *dir;
	struct persist_op_view v;

	if (put->kind != PERSIST_OP_PUT || put->number < d->removal->number ||
	    !op_view(put, &v) || !is_at_or_below(v.path, d->view.path))
		return put->part->deferral != DEFERRAL_POSSIBLE ||
		       !op_removes_again(put, d);
	if (v.path.len == d->view.path.len) {
		put->part->overtakes = true;
		put->part->overtakes_unseen |= !seen_has_op(
			persister_tree(put->p), d->removal->number);
	}
	if (c && c->kind == KIND_FILE)
		c->destroys = c->step->destroys = true;
	if (put->part->overtakes && (dir = node_of_dir(put->p->steps, v.id)))
		dir->is_new = false;
	return true;
}

static bool op_try_to_defer(struct scheduled_op *op, const struct step *s)
{
	struct deferral d = { .removal = op, .is_possible = true };

	if (op->kind != PERSIST_OP_DELETE || !op_is_held(op) ||
	    (op->part->change->step != s && !op_is_stranded(op)) ||
	    op_checks_version(op) || !op_view(op, &d.view) || d.view.guarded)
		return false;
	order_walk(&op->order, ORDER_LATER, deferral_check, &d);
	if (!d.is_possible || d.is_refilled)
		return false;
	if (!op->journal_only)
		order_walk(&op->order, ORDER_LATER, deferral_mark_put, &d);
	return true;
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
	    op->number > search->removal->number && op->part->change)
		op_collect(search->found, e);
}

/* A removal can only be deferred together with those of its directories. */
static void collect_rmdirs(const struct scheduled_op *op,
			   struct pointer_list *found)
{
	if (op->kind == PERSIST_OP_DELETE && op->part->change)
		change_each_overlap(op->part->change, op->number,
				    collect_later_rmdir,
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
	s->all->p->order.search++;
	for (size_t first = 0, end; first < found.n; first = end) {
		for (end = first; end < found.n; end++)
			op_collect_blockers(found.at[end], &found);
		ops_sort_by_order(&(struct pointer_list){ found.at + first,
							  end - first, 0 });
		for (size_t i = first; i < end; i++)
			collect_rmdirs(found.at[i], &found);
	}
	ops_sort_by_order(&found);
	for (size_t i = found.n; i-- > 0;) {
		op = found.at[i];
		op->part->deferral = op_try_to_defer(op, s)
					     ? DEFERRAL_POSSIBLE
					     : DEFERRAL_IMPOSSIBLE;
	}
	for (size_t i = 0; i < found.n; i++) {
		op = found.at[i];
		if (op->part->deferral == DEFERRAL_POSSIBLE)
			op_defer(op);
		op->part->deferral = DEFERRAL_UNKNOWN;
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
	    op_state(op) != OP_BLOCKED || !op_view(op, &v) ||
	    !path_equals(v.path, o->path))
		return;
	steps_skip_op(op, SKIP_OVERTAKEN, 0);
}

void steps_end_overtaken(const struct scheduled_op *put)
{
	struct persist_op_view v;

	if (put->part->overtakes && op_view(put, &v) &&
	    (op_result(put)->result == PERSIST_OP_DONE ||
	     op_result(put)->result == PERSIST_OP_NOT_STORABLE ||
	     (op_result(put)->result == PERSIST_OP_ABANDONED &&
	      op_result(put)->version.len)))
		order_each(&put->p->order, v.mount, v.path, end_if_overtaken,
			   &(struct overtaking){ put, v.path });
}
