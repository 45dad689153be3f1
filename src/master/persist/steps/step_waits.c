/*
 * Serves callers that wait for changes (steps.h): speeds up the steps that they
 * need, and says what those wait for.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/persist/refusals.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_order.h"

enum {
	/* Urgent operations ignore the limit on calls, so only a step of at
	 * most this many changes passes its urgency on. */
	URGENT_CHANGES = 64,
	CHAIN_MAX = 256,
};

/* ---- priority ---- */

void step_pass_priority(struct step *s)
{
	struct pointer_list earlier = { 0 };

	if (!s->awaited)
		return;
	for (unsigned i = 0; i <= CHANGE_RELEASED; i++)
		FOR_EACH_CHANGE (c, s, i)
			if (c->op)
				op_await(c->op,
					 s->urgent && s->n_changes <=
							      URGENT_CHANGES);
	step_earlier(s, NULL, &earlier);
	for (size_t i = 0; i < earlier.n; i++)
		step_await(earlier.at[i],
			   s->urgent && earlier.n <= URGENT_CHANGES);
	free(earlier.at);
}

void step_await(struct step *s, bool urgent)
{
	if (s->state == STEP_STRANDED || s->urgent || (s->awaited && !urgent))
		return;
	s->awaited = s->has_new_priority = true;
	s->urgent = urgent;
	step_wake(s);
}

void steps_await_op(struct scheduled_op *op)
{
	if (op_is_held(op) && op->part->change->kind != KIND_DIRECTORY)
		step_await(op->part->change->step,
			   op_priority(op) == PRIORITY_URGENT);
}

bool steps_bypass(struct persister *p, uint64_t ino)
{
	return p->steps->indexed && !change_adopt(p->steps, ino);
}

void steps_await_entry(struct persister *p, uint64_t ino, bool urgent)
{
	const struct step_change *c = change_of_entry(p->steps, ino);

	if (c && c->state != CHANGE_WRITING)
		step_await(c->step, urgent);
}

void steps_hurry(struct persister *p, uint32_t worker, uint64_t until_ms)
{
	free(map_put(&p->steps->crowded, worker,
		     mem_copy(&until_ms, sizeof(until_ms))));
	steps_rescan(p);
}

/* ---- single files ---- */

static void note_held(void *found, struct order_entry *e)
{
	const struct step_change *c = op_of_order(e)->part->change;

	*(bool *)found |= c && c->destroys;
}

/* Whether the file destroys nothing, and cannot be a marker. */
static bool change_stands_alone(const struct step_change *c)
{
	const struct steps *all = c->step->all;
	const struct step_node *n = node_of_dir(all, dir_scope(all, c->dir));
	bool depends = c->destroys || c->kind != KIND_FILE;

	for (unsigned i = 0; n && c->is_small && i < MARKS_STRANDED; i++)
		FOR_EACH (struct step_mark, m, &n->marks[i], node_link)
			if (m->first < (m->step == c->step ? c->since : c->at))
				return false;
	change_each_overlap(c, 0, note_held, &depends);
	return !depends && (!c->is_small || c->since == c->at);
}

void steps_expedite(struct persister *p, uint64_t ino)
{
	struct step_change *c = change_of_entry(p->steps, ino);
	struct step *s = c ? c->step : NULL, *alone;

	if (!c || c->state > CHANGE_STAGING || s->state == STEP_STRANDED ||
	    s->n_changes == 1 || !change_stands_alone(c))
		return;
	if (c->op) {
		op_release_directories(c->op);
		steps_release_op(c->op);
		step_wake(s);
	} else if (!s->cut_at) {
		alone = step_new(p->steps, s->mount);
		step_set_state(alone, STEP_OPEN, true);
		c->is_small = false;
		step_mark(alone, c);
		change_move(c, alone, CHANGE_HELD);
		step_follow(s, alone);
		step_wake(alone);
	}
}

/* ---- releasing removals ---- */

static void collect_later_put(void *list, struct order_entry *e)
{
	const struct pointer_list *ops = list;
	const struct scheduled_op *removal = ops->at[0];

	if (op_of_order(e)->number > removal->number)
		pointer_add(list, op_of_order(e));
}

/* The puts that have overtaken it are claimed again, behind it. */
void steps_release_removal(struct scheduled_op *op)
{
	struct pointer_list puts = { 0 };

	if (!op_is_held(op) || op->part->change->kind != KIND_REMOVAL)
		return;
	pointer_add(&puts, op);
	order_each_blocker(&op->order, collect_later_put, &puts);
	for (size_t i = 1; i < puts.n; i++) {
		const struct scheduled_op *put = puts.at[i];
		struct step_change *c = put->part->change;

		if (!c || put->kind != PERSIST_OP_PUT || op_result(put))
			continue;
		c->step->is_spoilt |= c->step->state != STEP_OPEN;
		step_wake(c->step);
		change_abandon(c);
	}
	free(puts.at);
	steps_release_op(op);
}

/* ---- causes ---- */

/* Returns an operation of the step that is under way, preferably one that
 * fails. */
static struct scheduled_op *step_active_op(const struct step *s)
{
	struct scheduled_op *found = NULL;
	unsigned n = 0;

	for (unsigned i = CHANGE_STAGING; i <= CHANGE_RELEASED; i++) {
		FOR_EACH_CHANGE (c, s, i) {
			if (op_error(c->op) || n++ == CHAIN_MAX)
				return op_error(c->op) ? c->op : found;
			if (!found ||
			    op_advancing_ms(c->op) > op_advancing_ms(found))
				found = c->op;
		}
	}
	return found;
}

static struct scheduled_op *step_cause(struct step *s)
{
	for (unsigned i = 0; s && i < CHAIN_MAX; i++) {
		if (step_active_op(s))
			return step_active_op(s);
		s = step_earlier(s, NULL, NULL);
	}
	return NULL;
}

struct scheduled_op *steps_cause(struct scheduled_op *op)
{
	struct scheduled_op *next = op;

	for (unsigned i = 0; next && i < CHAIN_MAX; i++) {
		op = next;
		/* Staging pauses without an error while its key is busy. */
		if (op_state(op) != OP_BLOCKED &&
		    (!op_is_paused(op) || op_error(op) ||
		     op_command(op) != COMMAND_STAGE))
			break;
		next = op_is_held(op) && op_state(op) == OP_BLOCKED
			       ? step_cause(op->part->change->step)
			       : op_of_order(order_first_blocker(&op->order));
	}
	return op;
}

struct scheduled_op *steps_cause_of_entry(const struct persister *p,
					  uint64_t ino)
{
	const struct step_change *c = change_of_entry(p->steps, ino);

	return !c ? NULL : steps_cause(c->op ? c->op : step_cause(c->step));
}

void steps_note_advance(const struct scheduled_op *op)
{
	if (op->part->change)
		op->storage->uploaded_ms = op->part->change->step->advanced_ms =
			persister_now_ms(op->p);
}

bool steps_is_advancing(const struct scheduled_op *op)
{
	enum { RECENT_MS = 5000 }; /* more than the time between two replies */
	const struct step_change *c = op->part->change;

	return c && c->step->advanced_ms &&
	       persister_now_ms(op->p) < c->step->advanced_ms + RECENT_MS;
}

const struct step *steps_stranding_op(const struct scheduled_op *op)
{
	for (; op; op = op_of_order(order_first_blocker(&op->order)))
		if (op->part->change)
			return op->part->change->step->state == STEP_STRANDED
				       ? op->part->change->step
				       : NULL;
	return NULL;
}

const struct step *steps_stranding_entry(const struct persister *p,
					 uint64_t ino)
{
	const struct step_change *c = change_of_entry(p->steps, ino);

	if (!c)
		return steps_stranding_op(map_get(&p->by_ino, ino));
	return c->step->state == STEP_STRANDED && c->state == CHANGE_HELD
		       ? c->step
		       : NULL;
}

const char *steps_explain(const struct step *stranded)
{
	const struct namespace *ns = steps_tree(stranded->all);
	const char *name = "a removed file", *cause = "";
	struct steps *all = stranded->all;
	char path[PERSIST_PATH];
	struct inode_view v;

	FOR_EACH_CHANGE (c, stranded, CHANGE_LOST) {
		if (c->kind == KIND_FILE &&
		    !namespace_get_ino(ns, c->ino, &v) &&
		    namespace_path(ns, v.id, path, sizeof(path)) > 0) {
			name = path;
			cause = refusals_cause(ns, c->ino);
			break;
		}
	}
	free(all->explanation);
	all->explanation = mem_printf(
		"a change is held behind %s (%s%s): write that file "
		"again, or run `acached fs recover`",
		name, *cause ? "refused: " : "LOST or refused", cause);
	return all->explanation;
}

struct op_role steps_role(const struct scheduled_op *op)
{
	const struct op_part *part = op->part;
	const struct step_change *c = part->change;

	return (struct op_role){
		.in_step = c != nullptr,
		/* The others may already be published. */
		.has_others =
			c && (c->step->n_changes > 1 ||
			      (c->step->is_atomic && !c->step->is_single)),
		.is_parent = part->is_parent,
		.overtakes = part->overtakes,
		.overtakes_unseen = part->overtakes_unseen,
		.overwrites = c && c->overwrites,
		.is_contested = part->declined != STAGE_NONE,
		.spares = part->spares,
		.stage_dir = part->stage_dir,
		.made_ms = c ? c->ms : op->made_ms,
	};
}
