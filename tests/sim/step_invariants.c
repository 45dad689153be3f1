/*
 * Checks the invariants of the write-back scheduler
 * (master/persist/steps/steps.h). The linker puts these checks behind each
 * applied record, and around each run of the scheduler, which every other event
 * causes.
 */

#include "master/persist/steps/step_graph.h"
#include "sim/site.h"

#define REQUIRE(condition) \
	((condition) ? (void)0 : fail("invariant: %s", #condition))

void __real_steps_update(struct persister *p);
void __wrap_steps_update(struct persister *p);
void __real_steps_applied(struct persister *p, const struct journal_record *r,
			  const struct namespace_result *res);
void __wrap_steps_applied(struct persister *p, const struct journal_record *r,
			  const struct namespace_result *res);

uint64_t contested_ms;

static void check_change(const struct step_change *c)
{
	const struct step *s = c->step;
	const bool is_cut =
		s->state == STEP_STAGING || s->state == STEP_PUBLISHING;

	REQUIRE(c->since <= c->at);
	REQUIRE(c->state != CHANGE_LOST || s->state == STEP_STRANDED);
	REQUIRE(c->state != CHANGE_WRITING || s->state == STEP_OPEN);
	if (!c->op) {
		REQUIRE(c->state != CHANGE_STAGING &&
			c->state != CHANGE_RELEASED);
		REQUIRE(!is_cut || s->is_spoilt || s->has_loss);
		return;
	}
	if (s->state == STEP_PUBLISHING &&
	    (c->op->part->declined || c->state == CHANGE_STAGING))
		contested_ms = steps_now_ms(s->all);
	REQUIRE(c->op->part->change == c);
	REQUIRE(!op_is_abandoned(c->op));
	REQUIRE(c->state == CHANGE_LOST ||
		op_is_held(c->op) == (c->state != CHANGE_RELEASED));
	/* A held move or removal never runs, and no step waits for a released
	 * removal. */
	REQUIRE(op_is_claimed(c->op) || !op_is_held(c->op) ||
		op_state(c->op) == OP_BLOCKED);
	REQUIRE(c->kind != KIND_REMOVAL || c->state == CHANGE_HELD);
}

static void check_step(const struct step *s)
{
	size_t changes = 0, marks = 0, tombstones = 0;

	for (unsigned i = 0; i < CHANGE_STATES; i++) {
		FOR_EACH_CHANGE (c, s, i) {
			REQUIRE(c->step == s && c->state == i);
			check_change(c);
			changes++;
			tombstones += c->kind == KIND_TOMBSTONE;
		}
	}
	FOR_EACH_MARK (m, s) {
		REQUIRE(m->step == s && !list_empty(&m->node_link));
		marks++;
	}
	REQUIRE(changes == s->n_changes && marks == s->n_marks);
	REQUIRE(tombstones == s->n_tombstones);
	REQUIRE(!list_empty(&s->link)); /* It will be examined again. */
	REQUIRE(!s->cut_at || s->state == STEP_OPEN);
}

static void check_steps(const struct persister *p)
{
	size_t changes = 0, stranded = 0, held = 0;
	struct map seen = { 0 };
	struct map_slot *slot;

	FOR_EACH (struct step_change, c, &p->steps->changes, sweep_link) {
		if (!map_put(&seen, c->step->id, c->step))
			check_step(c->step);
		changes++;
		held += c->op && op_is_held(c->op);
		stranded += c->step->state == STEP_STRANDED &&
			    c->state == CHANGE_HELD &&
			    c->kind != KIND_DIRECTORY;
	}
	map_close(&seen);
	for (size_t at = 0; (slot = map_next(&p->ops, &at));) {
		const struct scheduled_op *op = slot->value;

		held -= op_is_held(op);
		REQUIRE(op_state(op) != OP_BLOCKED || op_is_held(op) ||
			op->order.blocked);
	}
	REQUIRE(!held); /* A step will release each held operation. */
	REQUIRE(changes == p->steps->n_changes);
	REQUIRE(stranded == p->steps->n_stranded);
}

void __wrap_steps_update(struct persister *p)
{
	check_steps(p);
	__real_steps_update(p);
	check_steps(p);
}

void __wrap_steps_applied(struct persister *p, const struct journal_record *r,
			  const struct namespace_result *res)
{
	__real_steps_applied(p, r, res);
	check_steps(p);
}
