/*
 * Implements yield.h: pauses readers so that a replica can cross a saturated
 * link.
 */

#include "worker/read/yield.h"

#define RECENT_MS 10000 /* how long a slow reply is remembered */

void yield_init(struct yield *y, struct loop *loop)
{
	*y = (struct yield){ .loop = loop };
	list_init(&y->waiting);
	list_init(&y->end.link);
}

void yield_stop(struct yield *y)
{
	loop_timer_stop(&y->end);
}

/* Returns 0 if no reply for the file has been slow recently. */
static uint64_t slowest_ms(const struct yield *y, uint64_t file)
{
	const struct slow_reply *s = &y->slow[file % YIELD_SLOTS];

	if (s->file != file || loop_now_ms(y->loop) >= s->at_ms + RECENT_MS)
		return 0;
	return s->took_ms;
}

void yield_note_reply(struct yield *y, uint64_t file, uint64_t took_ms)
{
	if (took_ms > YIELD_MAX_MS / YIELD_REPLIES)
		took_ms = YIELD_MAX_MS / YIELD_REPLIES;
	if (took_ms >= YIELD_MIN_MS && took_ms >= slowest_ms(y, file))
		y->slow[file % YIELD_SLOTS] = (struct slow_reply){
			.file = file,
			.took_ms = took_ms,
			.at_ms = loop_now_ms(y->loop),
		};
}

static void on_pause_over(struct timer *t)
{
	struct yield *y = container_of(t, struct yield, end);
	const uint64_t now_ms = loop_now_ms(y->loop);
	struct yield_wait *wait;
	struct list *l;

	y->file = 0;
	y->not_before_ms = now_ms + (now_ms - y->begun_ms);
	while ((l = list_pop_front(&y->waiting))) {
		wait = list_entry(l, struct yield_wait, link);
		wait->done(wait);
	}
}

void yield_begin(struct yield *y, uint64_t file)
{
	const uint64_t now_ms = loop_now_ms(y->loop), ms = slowest_ms(y, file);

	if (!ms || y->file || now_ms < y->not_before_ms)
		return;
	y->file = file;
	y->begun_ms = now_ms;
	loop_timer_start(y->loop, &y->end, YIELD_REPLIES * ms, on_pause_over);
}

void yield_end(struct yield *y, uint64_t file)
{
	if (y->file != file || list_empty(&y->end.link))
		return;
	loop_timer_stop(&y->end);
	loop_timer_start(y->loop, &y->end, 0, on_pause_over);
}

bool yield_admits(struct yield *y, uint64_t file, struct yield_wait *wait)
{
	if (!y->file || y->file != file)
		return true;
	list_push_back(&y->waiting, &wait->link);
	return false;
}
