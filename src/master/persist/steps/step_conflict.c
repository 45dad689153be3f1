/*
 * Drops the removals that wait for a file with a conflict (steps.h).
 *
 * The storage will not have that file under its own name, so the state that it
 * belongs to is incomplete, and must not take the place of the previous one.
 * The removals end before the conflict does, so the journal never has the
 * conflict without them.  Later removals have not waited, and proceed.
 *
 * If the file has left that name meanwhile, the conflict is none for the job.
 * The step is then reopened, so that its removals wait for the later changes.
 */

#include <stdlib.h>

#include "core/namespace/conditions/seen.h"
#include "master/persist/steps/step_changes.h"

struct name_use {
	const struct scheduled_op *removal;
	schema_bytes path;
	bool is_needed;
};

static void note_name_use(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct name_use *use = owner;
	struct persist_op_view v;

	if (use->is_needed || op->number < use->removal->number ||
	    op_is_abandoned(op) || !op_view(op, &v))
		return;
	if (v.kind == PERSIST_OP_PUT)
		use->is_needed =
			!S_ISDIR(v.mode) || is_at_or_below(v.path, use->path);
	else if (v.kind == PERSIST_OP_MOVE)
		use->is_needed = is_at_or_below(v.to, use->path) ||
				 is_at_or_below(use->path, v.to);
}

/* Whether the job has given the name to something else.  The removal is then
 * part of a replacement, which cannot do without it. */
static bool removal_frees_name(const struct step_change *c,
			       const struct persist_op_view *v)
{
	const struct namespace *ns = steps_tree(c->step->all);
	struct name_use use = { c->op, v->path, false };
	char path[2 * PERSIST_PATH];
	const ssize_t len = persister_op_path(c->step->all->p, v, path);
	struct inode_view entry;
	size_t rest;

	if (len > 0 && !namespace_find(ns, path, (size_t)len, &entry, &rest))
		return true;
	order_each(&c->step->all->p->order, v->mount, v->path, note_name_use,
		   &use);
	return use.is_needed;
}

/* Drops the step's removals from the position `from` on.  Returns the time
 * after which all their ends are queued for the journal. */
static uint64_t step_drop_removals(struct step *s, uint64_t from)
{
	struct persist_op_view v;
	uint64_t clear_ms = 0;

	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		struct scheduled_op *op = c->op;

		if (c->kind != KIND_REMOVAL || c->at < from ||
		    op_state(op) != OP_BLOCKED || op_is_undoing(op) ||
		    op->journal_only || op->part->is_needless ||
		    !op_view(op, &v) || removal_frees_name(c, &v))
			continue;
		steps_skip_op(op, SKIP_DROPPED, 0);
		if (clear_ms <= op_clear_ms(op))
			clear_ms = op_clear_ms(op) + 1;
	}
	return clear_ms;
}

/* A stranded step follows no other, but its writer's removals would have. */
static void collect_stranded(const struct step_change *file,
			     struct pointer_list *steps)
{
	const struct step_node *n = node_of_writer(file->step, file->writer);

	if (n)
		FOR_EACH (struct step_mark, m, &n->marks[MARKS_STRANDED],
			  node_link)
			step_collect(m->step, steps);
}

/* The next leader must not complete the step either. */
static void step_spoil(struct step *s)
{
	if (s->state == STEP_OPEN || s->is_spoilt)
		return;
	s->is_spoilt = true;
	step_note_removals_at_once(s);
	step_wake(s);
}

uint64_t steps_op_conflicts(const struct scheduled_op *op)
{
	const struct step_change *file = op->part->change;
	struct pointer_list steps = { 0 };
	uint64_t clear_ms = 0;

	if (!file || file->is_through || !op->storage->held_removals ||
	    file->step->dropped_up_to == op->p->last_op ||
	    !seen_applies(persister_tree(op->p), op->storage->mount))
		return 0;
	if (seen_has_left(persister_tree(op->p), op->number)) {
		step_spoil(file->step);
		return 0;
	}
	/* A step may have thousands of conflicts, and one search serves all. */
	file->step->dropped_up_to = op->p->last_op;
	step_closure(file->step, &steps);
	collect_stranded(file, &steps);
	for (size_t i = 0; i < steps.n; i++) {
		struct step *s = steps.at[i];
		const uint64_t ms = step_drop_removals(
			s, s->state == STEP_STRANDED ? file->since : 0);

		if (clear_ms < ms)
			clear_ms = ms;
	}
	free(steps.at);
	return clear_ms;
}
