/* Implements throttle.h: limits the fetches of load jobs while clients read. */

#include "runtime/metrics.h"
#include "worker/load/loads.h"

/* How often waiting loads check whether the readers have finished. */
#define RECHECK_MS 100

void throttle_open(struct loads *loads)
{
	list_init(&loads->throttle.taken);
	list_init(&loads->throttle.waiting);
	list_init(&loads->throttle.recheck.link);
}

void throttle_note_reader(struct loads *loads, uint64_t ms)
{
	const uint64_t until_ms = loop_now_ms(loads->loop) + ms;

	if (loads->throttle.readers_until_ms < until_ms)
		loads->throttle.readers_until_ms = until_ms;
}

bool throttle_has_readers(const struct loads *loads)
{
	return !loads->env->stopping &&
	       loop_now_ms(loads->loop) < loads->throttle.readers_until_ms;
}

/* A mount may use half of max_fetching, and its loads get half of that. */
static bool throttle_has_slot(const struct loads *loads, uint32_t mount)
{
	const struct list *all = &loads->throttle.taken;
	uint64_t bytes = 0;
	unsigned n = 0;

	if (!throttle_has_readers(loads))
		return true;
	for (const struct list *l = all->next; l != all; l = l->next) {
		const struct throttle_slot *slot =
			list_entry(l, struct throttle_slot, link);

		if (slot->mount != mount)
			continue;
		bytes += slot->bytes;
		if (++n >= THROTTLE_SLOTS || bytes >= loads->max_fetching / 4)
			return false;
	}
	return true;
}

/* Returns the first waiter whose mount has a free slot, or NULL. */
static struct throttle_slot *throttle_first(const struct loads *loads)
{
	const struct list *all = &loads->throttle.waiting;
	const struct throttle_slot *refused = NULL;

	for (struct list *l = all->next; l != all; l = l->next) {
		struct throttle_slot *slot =
			list_entry(l, struct throttle_slot, link);

		if (refused && refused->mount == slot->mount)
			continue;
		if (throttle_has_slot(loads, slot->mount))
			return slot;
		refused = slot;
	}
	return NULL;
}

static void throttle_on_timer(struct timer *t);

static void throttle_schedule(struct loads *loads)
{
	struct throttle *th = &loads->throttle;

	loop_timer_stop(&th->recheck);
	if (!list_empty(&th->waiting))
		loop_timer_start(loads->loop, &th->recheck,
				 throttle_first(loads) ? 0 : RECHECK_MS,
				 throttle_on_timer);
}

static void throttle_on_timer(struct timer *t)
{
	struct loads *loads = container_of(t, struct loads, throttle.recheck);
	struct throttle_slot *slot;

	while ((slot = throttle_first(loads))) {
		list_remove(&slot->link);
		list_push_back(&loads->throttle.taken, &slot->link);
		slot->begin(slot);
	}
	throttle_schedule(loads);
}

bool throttle_take(struct loads *loads, struct throttle_slot *slot)
{
	struct throttle *th = &loads->throttle;

	if (list_empty(&th->waiting) && throttle_has_slot(loads, slot->mount)) {
		list_push_back(&th->taken, &slot->link);
		return true;
	}
	metric_add(METRIC_load_yields, 1);
	list_push_back(&th->waiting, &slot->link);
	throttle_schedule(loads);
	return false;
}

void throttle_release(struct loads *loads, struct throttle_slot *slot)
{
	list_remove(&slot->link);
	throttle_schedule(loads);
}
