/* Implements partial_pins.h. */
#include "master/policy/partial_pins.h"

#include <stdlib.h>

#include "base/mem.h"

static constexpr unsigned STEPS_AT_ONCE = 4; /* before the caller's answer */
static constexpr uint64_t REUSE_MS = 10'000;
static constexpr uint64_t REUSE_MS_PER_STEP = 200;
static constexpr size_t PINS_MAX = 1024; /* that are remembered */

struct partial_pin {
	enum { UNMEASURED, MEASURING, MEASURED, MEASURING_AGAIN } state;
	struct loop *loop;
	struct pin_space space;
	struct timer next_step;
	uint64_t steps;
	uint64_t ruled_ms;    /* namespace_ruled_ms() at the first step */
	struct pin_sums sums; /* of the last measurement that has ended */
	uint64_t until_ms;    /* loop time */
};

static bool partial_pin_is_measuring(const struct partial_pin *p)
{
	return p->state == MEASURING || p->state == MEASURING_AGAIN;
}

static void partial_pin_advance(struct partial_pin *p, unsigned steps);

static void partial_pin_on_timer(struct timer *t)
{
	partial_pin_advance(container_of(t, struct partial_pin, next_step), 1);
}

static void partial_pin_advance(struct partial_pin *p, unsigned steps)
{
	for (; steps; steps--, p->steps++) {
		if (pin_space_step(&p->space))
			continue;
		pin_space_end(&p->space);
		p->state = MEASURED;
		p->sums = p->space.sums;
		p->until_ms = loop_now_ms(p->loop) + REUSE_MS +
			      p->steps * REUSE_MS_PER_STEP;
		return;
	}
	loop_timer_start(p->loop, &p->next_step, 1, partial_pin_on_timer);
}

static void partial_pin_measure(struct partial_pin *p, struct journal *journal,
				const struct inode_view *root, uint32_t tiers)
{
	p->state = p->state == UNMEASURED ? MEASURING : MEASURING_AGAIN;
	p->steps = 0;
	p->ruled_ms = namespace_ruled_ms(journal_namespace(journal));
	p->space = (struct pin_space){ .journal = journal, .tiers = tiers };
	pin_space_begin(&p->space, root);
	partial_pin_advance(p, STEPS_AT_ONCE);
}

static struct partial_pin *partial_pin_get(struct partial_pins *all,
					   struct loop *loop, uint64_t root)
{
	struct partial_pin *p = map_get(&all->by_root, root);

	if (p)
		return p;
	if (all->by_root.used >= PINS_MAX)
		partial_pins_close(all);
	p = mem_alloc(sizeof(*p));
	p->loop = loop;
	list_init(&p->next_step.link);
	map_put(&all->by_root, root, p);
	return p;
}

void partial_pins_describe(struct partial_pins *all, struct loop *loop,
			   struct journal *journal,
			   const struct workers *workers, uint64_t id,
			   struct stat_reply *reply)
{
	const struct namespace *ns = journal_namespace(journal);
	uint64_t by[RULE_KINDS];
	struct inode_view root;
	struct rules rules;

	if (namespace_ruled_by(ns, id, by) ||
	    namespace_get(ns, by[RULE_PIN], &root) ||
	    namespace_rules(ns, root.id, &rules))
		return;

	const struct pin_capacity capacity = pin_capacity(workers, rules.tiers);

	if (!capacity.total) /* It is unknown until a worker registers. */
		return;

	struct partial_pin *p = partial_pin_get(all, loop, root.id);

	if (!partial_pin_is_measuring(p) &&
	    (loop_now_ms(loop) >= p->until_ms ||
	     p->ruled_ms != namespace_ruled_ms(ns)))
		partial_pin_measure(p, journal, &root, rules.tiers);

	/* The sums so far give an upper bound. */
	const struct pin_sums *sums =
		p->state == MEASURING ? &p->space.sums : &p->sums;

	reply->pin_keeps = pin_keeps(sums, capacity);
	reply->pin_sharing = sums->partial_pins;
	reply->pin_count = p->state == MEASURED ? PIN_COUNTED : PIN_COUNTING;
}

void partial_pins_close(struct partial_pins *all)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&all->by_root, &at));) {
		struct partial_pin *p = slot->value;

		loop_timer_stop(&p->next_step);
		if (partial_pin_is_measuring(p))
			pin_space_end(&p->space);
		free(p);
	}
	map_close(&all->by_root);
	*all = (struct partial_pins){};
}
