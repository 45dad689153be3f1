/*
 * The generated programs find bugs that are planted in the persister: its
 * functions are replaced when this program is linked (--wrap).
 */

#include "core/namespace/conditions/seen.h"
#include "master/persist/steps/step_changes.h"
#include "runtime/report/log.h"
#include "sim/generated.h"
#include "sim/seeds.h"

constexpr uint64_t ENOUGH = 200; /* seeds */

static enum {
	NOTHING,
	CONDITION_DROPPED,
	REMOVAL_NOT_HELD,
	TARGET_NOT_ORDERED,
} planted;

typeof(persist_ops_expected) __real_persist_ops_expected,
	__wrap_persist_ops_expected;
typeof(steps_add_op) __real_steps_add_op, __wrap_steps_add_op;
typeof(order_add) __real_order_add, __wrap_order_add;

bool __wrap_persist_ops_expected(const struct namespace *ns,
				 const struct persist_op_view *op,
				 struct persist_op_condition *out)
{
	return (planted != CONDITION_DROPPED || op->kind != PERSIST_OP_PUT) &&
	       __real_persist_ops_expected(ns, op, out);
}

void __wrap_steps_add_op(struct scheduled_op *op,
			 const struct persist_op_view *v, bool inherited)
{
	if (planted != REMOVAL_NOT_HELD || v->kind != PERSIST_OP_DELETE)
		__real_steps_add_op(op, v, inherited);
}

void __wrap_order_add(struct order *o, struct order_entry *e, uint32_t mount,
		      const schema_bytes *paths, unsigned n_paths)
{
	__real_order_add(o, e, mount, paths,
			 planted == TARGET_NOT_ORDERED ? 1 : n_paths);
}

static void plant(unsigned bug)
{
	planted = bug;
}

int main()
{
	static const char *const names[] = {
		[NOTHING] = "without a bug nothing is found",
		[CONDITION_DROPPED] = "an upload has no implied condition",
		[REMOVAL_NOT_HELD] = "a removal does not wait for its step",
		[TARGET_NOT_ORDERED] = "a move does not wait at its target",
	};

	log_set_level(LOG_LEVEL_ERROR);
	return seeds_planted(generated_run, names, ARRAY_SIZE(names), ENOUGH,
			     plant);
}
