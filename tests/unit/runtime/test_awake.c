/* Tests the clock that stops while its loop is paused, and its timers. */
#include "lib/test.h"

#include "lib/sim.h"
#include "runtime/loop/awake.h"

enum { TICK_MS = 50 };

static struct fixture {
	struct loop *loop;
	struct awake_clock clock;
	struct timer tick;
	bool skips;
	struct awake_timer timer;
	uint64_t fired_ms; /* in real time */
} f;

static void on_tick(struct timer *t)
{
	if (f.skips)
		awake_clock_skip(&f.clock);
	else
		awake_clock_tick(&f.clock);
	loop_timer_start(f.loop, t, TICK_MS, on_tick);
}

static void on_fired(struct timer *t)
{
	assert_ptr_equal(t, &f.timer.timer);
	f.fired_ms = loop_now_ms(f.loop);
}

static int setup(void **)
{
	f = (struct fixture){ .loop = sim_new() };
	awake_clock_init(&f.clock, f.loop);
	loop_timer_start(f.loop, &f.tick, TICK_MS, on_tick);
	return 0;
}

static int teardown(void **)
{
	loop_timer_stop(&f.tick);
	sim_free(f.loop);
	return 0;
}

static void without_a_pause_a_timer_is_exact(void **)
{
	sim_run(f.loop, 17);
	awake_timer_start(&f.timer, &f.clock, 1000, on_fired);
	sim_run(f.loop, 2000);
	assert_int_equal(f.fired_ms, 1017);
	assert_int_equal(awake_clock_ms(&f.clock), 2017);
}

static void a_pause_delays_a_timer_by_its_length(void **)
{
	for (uint64_t pause_ms = 200; pause_ms < 5000; pause_ms += 333) {
		const uint64_t due_ms = loop_now_ms(f.loop) + 1000 + pause_ms;

		awake_timer_start(&f.timer, &f.clock, 1000, on_fired);
		sim_run(f.loop, 700);
		sim_spend(f.loop, pause_ms);
		sim_run(f.loop, pause_ms + 1000);
		assert_in_range(f.fired_ms, due_ms - AWAKE_STEP_MS, due_ms);
	}
}

static void a_loop_that_is_always_slow_makes_progress(void **)
{
	awake_timer_start(&f.timer, &f.clock, 1000, on_fired);
	for (unsigned i = 0; i < 11; i++) {
		sim_spend(f.loop, 2000);
		sim_run(f.loop, 2000);
	}
	assert_in_range(f.fired_ms, 20000, 22000);
}

static void skipped_time_does_not_count(void **)
{
	awake_timer_start(&f.timer, &f.clock, 1000, on_fired);
	f.skips = true;
	sim_run(f.loop, 3000);
	f.skips = false;
	sim_run(f.loop, 3000);
	assert_int_equal(f.fired_ms, 4000);
}

TEST_MAIN(TEST_WITH(without_a_pause_a_timer_is_exact),
	  TEST_WITH(a_pause_delays_a_timer_by_its_length),
	  TEST_WITH(a_loop_that_is_always_slow_makes_progress),
	  TEST_WITH(skipped_time_does_not_count))
