#include "runtime/metrics.h"
#include "worker/load/loads.h"

/* How often waiting loads check whether the readers have gone. */
#define RECHECK_MS 100

void throttle_open(struct loads *loads)
{
	list_init(&loads->throttle.taken);
	list_init(&loads->throttle.waiting);
	list_init(&loads->throttle.next_turn.link);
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
static bool throttle_has_room(const struct loads *loads, uint32_t mount)
{
	const struct list *all = &loads->throttle.taken;
	uint64_t bytes = 0;
	unsigned n = 0;

	if (!throttle_has_readers(loads))
		return true;
	for (const struct list *l = all->next; l != all; l = l->next) {
		const struct throttle_turn *turn =
			list_entry(l, struct throttle_turn, link);

		if (turn->mount != mount)
			continue;
		bytes += turn->bytes;
		if (++n >= THROTTLE_TURNS || bytes >= loads->max_fetching / 4)
			return false;
	}
	return true;
}

/* Returns the first waiting turn whose mount has room, or NULL. */
static struct throttle_turn *throttle_first(const struct loads *loads)
{
	const struct list *all = &loads->throttle.waiting;
	const struct throttle_turn *refused = NULL;

	for (struct list *l = all->next; l != all; l = l->next) {
		struct throttle_turn *turn =
			list_entry(l, struct throttle_turn, link);

		if (refused && refused->mount == turn->mount)
			continue;
		if (throttle_has_room(loads, turn->mount))
			return turn;
		refused = turn;
	}
	return NULL;
}

static void throttle_on_timer(struct timer *t);

static void throttle_schedule(struct loads *loads)
{
	struct throttle *th = &loads->throttle;

	loop_timer_stop(&th->next_turn);
	if (!list_empty(&th->waiting))
		loop_timer_start(loads->loop, &th->next_turn,
				 throttle_first(loads) ? 0 : RECHECK_MS,
				 throttle_on_timer);
}

static void throttle_on_timer(struct timer *t)
{
	struct loads *loads = container_of(t, struct loads, throttle.next_turn);
	struct throttle_turn *turn;

	while ((turn = throttle_first(loads))) {
		list_remove(&turn->link);
		list_push_back(&loads->throttle.taken, &turn->link);
		turn->begin(turn);
	}
	throttle_schedule(loads);
}

bool throttle_take(struct loads *loads, struct throttle_turn *turn)
{
	struct throttle *th = &loads->throttle;

	if (list_empty(&th->waiting) && throttle_has_room(loads, turn->mount)) {
		list_push_back(&th->taken, &turn->link);
		return true;
	}
	metric_add(METRIC_load_yields, 1);
	list_push_back(&th->waiting, &turn->link);
	throttle_schedule(loads);
	return false;
}

void throttle_leave(struct loads *loads, struct throttle_turn *turn)
{
	list_remove(&turn->link);
	throttle_schedule(loads);
}
