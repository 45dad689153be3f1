/* Implements awake.h. */
#include "runtime/loop/awake.h"

#include "base/amount.h"

/* The loop's cached time is stale just after a pause. */
static uint64_t real_ms(const struct awake_clock *c)
{
	return loop_clock_us(c->loop) / 1000;
}

static uint64_t awake_ms_at(const struct awake_clock *c, uint64_t now_ms)
{
	return c->tick_awake_ms +
	       least(now_ms - c->tick_real_ms, AWAKE_STEP_MS);
}

void awake_clock_init(struct awake_clock *c, struct loop *loop)
{
	c->loop = loop;
	c->tick_real_ms = c->tick_awake_ms = real_ms(c);
}

void awake_clock_tick(struct awake_clock *c)
{
	const uint64_t now_ms = real_ms(c);

	c->tick_awake_ms = awake_ms_at(c, now_ms);
	c->tick_real_ms = now_ms;
}

void awake_clock_skip(struct awake_clock *c)
{
	c->tick_real_ms = real_ms(c);
}

uint64_t awake_clock_ms(const struct awake_clock *c)
{
	return awake_ms_at(c, real_ms(c));
}

static void awake_timer_on_timer(struct timer *timer)
{
	struct awake_timer *t = container_of(timer, struct awake_timer, timer);
	const uint64_t now_ms = awake_clock_ms(t->clock);

	if (now_ms < t->due_ms)
		awake_timer_start(t, t->clock, t->due_ms - now_ms, t->fire);
	else
		t->fire(timer);
}

void awake_timer_start(struct awake_timer *t, const struct awake_clock *clock,
		       uint64_t delay_ms, timer_fn fire)
{
	const uint64_t now_ms = real_ms(clock);

	t->clock = clock;
	t->fire = fire;
	t->due_ms = awake_ms_at(clock, now_ms) + delay_ms;
	loop_timer_start(clock->loop, &t->timer,
			 now_ms + delay_ms - loop_now_ms(clock->loop),
			 awake_timer_on_timer);
}
