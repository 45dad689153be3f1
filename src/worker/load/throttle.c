#include "runtime/metrics.h"
#include "worker/state.h"

/* How often waiting loads check whether the readers have gone. */
#define RECHECK_MS 100

void throttle_open(struct worker *w)
{
	list_init(&w->throttle.taken);
	list_init(&w->throttle.waiting);
	list_init(&w->throttle.next_turn.link);
}

void throttle_note_reader(struct worker *w, uint64_t ms)
{
	const uint64_t until_ms = loop_now_ms(w->loop) + ms;

	if (w->throttle.readers_until_ms < until_ms)
		w->throttle.readers_until_ms = until_ms;
}

bool throttle_has_readers(const struct worker *w)
{
	return !w->stopping &&
	       loop_now_ms(w->loop) < w->throttle.readers_until_ms;
}

/* A mount may use half of max_fetching, and its loads get half of that. */
static bool throttle_has_room(const struct worker *w, uint32_t mount)
{
	const struct list *all = &w->throttle.taken;
	uint64_t bytes = 0;
	unsigned n = 0;

	if (!throttle_has_readers(w))
		return true;
	for (const struct list *l = all->next; l != all; l = l->next) {
		const struct throttle_turn *turn =
			list_entry(l, struct throttle_turn, link);

		if (turn->mount != mount)
			continue;
		bytes += turn->bytes;
		if (++n >= THROTTLE_TURNS || bytes >= w->o.max_fetching / 4)
			return false;
	}
	return true;
}

/* Returns the first waiting turn whose mount has room, or NULL. */
static struct throttle_turn *throttle_first(const struct worker *w)
{
	const struct list *all = &w->throttle.waiting;
	const struct throttle_turn *refused = NULL;

	for (struct list *l = all->next; l != all; l = l->next) {
		struct throttle_turn *turn =
			list_entry(l, struct throttle_turn, link);

		if (refused && refused->mount == turn->mount)
			continue;
		if (throttle_has_room(w, turn->mount))
			return turn;
		refused = turn;
	}
	return NULL;
}

static void throttle_on_timer(struct timer *t);

static void throttle_schedule(struct worker *w)
{
	struct throttle *th = &w->throttle;

	loop_timer_stop(&th->next_turn);
	if (!list_empty(&th->waiting))
		loop_timer_start(w->loop, &th->next_turn,
				 throttle_first(w) ? 0 : RECHECK_MS,
				 throttle_on_timer);
}

static void throttle_on_timer(struct timer *t)
{
	struct worker *w = container_of(t, struct worker, throttle.next_turn);
	struct throttle_turn *turn;

	while ((turn = throttle_first(w))) {
		list_remove(&turn->link);
		list_push_back(&w->throttle.taken, &turn->link);
		turn->begin(turn);
	}
	throttle_schedule(w);
}

bool throttle_take(struct worker *w, struct throttle_turn *turn)
{
	struct throttle *th = &w->throttle;

	if (list_empty(&th->waiting) && throttle_has_room(w, turn->mount)) {
		list_push_back(&th->taken, &turn->link);
		return true;
	}
	metric_add(METRIC_load_yields, 1);
	list_push_back(&th->waiting, &turn->link);
	throttle_schedule(w);
	return false;
}

void throttle_leave(struct worker *w, struct throttle_turn *turn)
{
	list_remove(&turn->link);
	throttle_schedule(w);
}
