#include "runtime/metrics.h"
#include "worker/state.h"

#define SAMPLE_MS 100
/* The rate begins at its floor again after so long without a sample. */
#define FORGET_MS 1000
/* The host has no processors to spare when it is so busy.  A hit takes
 * microseconds, and feels a load long before a miss does. */
#define BUSY_PERCENT_HITS   45
#define BUSY_PERCENT_MISSES 75
/* The floor of the rate, in bytes a second for each processor. */
#define FLOOR (UINT64_C(2) << 20)
/* A request and a new file cost about as much CPU time as so many bytes. */
#define FETCH_BYTES (UINT64_C(256) << 10)
/* Fetches are paid for in batches of so many bytes, and so begin together.  One
 * by one they take twice the CPU time, and each interrupts the readers anew. */
#define BATCH_BYTES (UINT64_C(4) << 20)
/* So much may be owed, since timers count in milliseconds. */
#define OWED_US 2000

void throttle_open(struct worker *w)
{
	list_init(&w->throttle.taken);
	list_init(&w->throttle.waiting);
	list_init(&w->throttle.next_turn.link);
}

void throttle_note_reader(struct worker *w, uint64_t ms)
{
	const uint64_t until_ms = loop_now_ms(w->loop) + ms;

	coalesce_stop(w);
	if (w->throttle.readers_until_ms < until_ms)
		w->throttle.readers_until_ms = until_ms;
}

void throttle_note_miss(struct worker *w)
{
	w->throttle.misses_until_ms = loop_now_ms(w->loop) + THROTTLE_READ_MS;
}

bool throttle_has_readers(const struct worker *w)
{
	return !w->stopping &&
	       loop_now_ms(w->loop) < w->throttle.readers_until_ms;
}

/* Has the rate follow how busy the host was since the last sample. */
static void throttle_adapt(struct worker *w)
{
	struct throttle *th = &w->throttle;
	const uint64_t age_ms = loop_now_ms(w->loop) - th->sampled_ms;
	const unsigned most = loop_now_ms(w->loop) < th->misses_until_ms
				      ? BUSY_PERCENT_MISSES
				      : BUSY_PERCENT_HITS;
	struct cpu_times now;
	const uint64_t now_us = loop_now_ms(w->loop) * 1000, before = th->rate;
	uint64_t busy, all;

	if (age_ms < SAMPLE_MS)
		return;
	th->sampled_ms += age_ms;
	if (!w->o.cpu_times || !w->o.cpu_times(&now)) {
		th->rate = 0;
		return;
	}
	busy = now.busy - th->sample.busy;
	all = busy + now.idle - th->sample.idle;
	if (age_ms > FORGET_MS)
		th->rate = 0;
	else if (busy * 100 > all * most)
		th->rate /= 2;
	else if (th->limited)
		th->rate += th->rate / 2;
	if (th->rate < FLOOR * now.processors)
		th->rate = FLOOR * now.processors;
	if (th->paid_us > now_us) /* The rest is paid at the new rate. */
		th->paid_us =
			now_us + (th->paid_us - now_us) * before / th->rate;
	th->sample = now;
	th->limited = false;
}

/* Returns 0 if the rate allows a turn now, else in how many ms to look again.
 */
static uint64_t throttle_delay_ms(struct worker *w)
{
	const uint64_t now_us = loop_now_ms(w->loop) * 1000 + OWED_US;
	struct throttle *th = &w->throttle;
	uint64_t ms;

	if (!throttle_has_readers(w))
		return 0;
	throttle_adapt(w);
	if (th->paid_us <= now_us)
		return 0;
	th->limited = true;
	ms = (th->paid_us - now_us) / 1000 + 1;
	return ms < SAMPLE_MS ? ms : SAMPLE_MS;
}

static bool throttle_has_room(const struct worker *w, uint32_t mount)
{
	const struct list *all = &w->throttle.taken, *l;
	unsigned n = 0;

	if (!throttle_has_readers(w))
		return true;
	for (l = all->next; l != all && n < THROTTLE_TURNS; l = l->next)
		n += list_entry(l, struct throttle_turn, link)->mount == mount;
	return n < THROTTLE_TURNS;
}

/* Returns the first that waits for nothing but the rate, or NULL. */
static struct throttle_turn *throttle_first(const struct worker *w)
{
	const struct list *all = &w->throttle.waiting;
	struct throttle_turn *turn;
	struct list *l;

	for (l = all->next; l != all; l = l->next) {
		turn = list_entry(l, struct throttle_turn, link);
		if (throttle_has_room(w, turn->mount))
			return turn;
	}
	return NULL;
}

static void on_next_turn(struct timer *t);

static void throttle_schedule(struct worker *w)
{
	struct throttle *th = &w->throttle;

	loop_timer_stop(&th->next_turn);
	if (!list_empty(&th->waiting))
		loop_timer_start(w->loop, &th->next_turn,
				 throttle_first(w) ? throttle_delay_ms(w)
						   : SAMPLE_MS,
				 on_next_turn);
}

static void on_next_turn(struct timer *t)
{
	struct worker *w = container_of(t, struct worker, throttle.next_turn);
	struct throttle_turn *turn;

	while ((turn = throttle_first(w)) && !throttle_delay_ms(w)) {
		list_remove(&turn->link);
		list_push_back(&w->throttle.taken, &turn->link);
		turn->begin(turn);
	}
	throttle_schedule(w);
}

bool throttle_take(struct worker *w, struct throttle_turn *turn)
{
	struct throttle *th = &w->throttle;

	if (list_empty(&th->waiting) && throttle_has_room(w, turn->mount) &&
	    !throttle_delay_ms(w)) {
		list_push_back(&th->taken, &turn->link);
		return true;
	}
	metric_add(METRIC_load_yields, 1);
	list_push_back(&th->waiting, &turn->link);
	throttle_schedule(w);
	return false;
}

void throttle_fetched(struct worker *w, uint64_t bytes)
{
	const uint64_t now_us = loop_now_ms(w->loop) * 1000;
	struct throttle *th = &w->throttle;

	if (!th->rate || !throttle_has_readers(w))
		return;
	th->batch += bytes + FETCH_BYTES;
	if (th->batch < BATCH_BYTES)
		return;
	if (th->paid_us < now_us)
		th->paid_us = now_us;
	th->paid_us += th->batch * 1000000 / th->rate;
	th->batch = 0;
}

void throttle_leave(struct worker *w, struct throttle_turn *turn)
{
	list_remove(&turn->link);
	throttle_schedule(w);
}
